apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
commonAnnotations:
  argocd.argoproj.io/sync-wave: "2"
resources:
  - agents.yaml
  - memories.yaml
  - signals.yaml
  - proposals.yaml
  - workloads-fence.yaml
