apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - clusternodes.yaml
  - hats.yaml
  - hatbindings.yaml
  - hatswaps.yaml
  - hatpolicies.yaml
