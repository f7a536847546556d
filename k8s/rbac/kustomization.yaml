# Without node.yaml: it is the template of the roles that the operator creates for each node.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
commonAnnotations:
  argocd.argoproj.io/sync-wave: "3"
resources:
  - people.yaml
  - operator.yaml
  - enrollment.yaml
