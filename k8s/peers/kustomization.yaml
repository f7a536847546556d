# The optional component with which other clusters borrow hats, applied after ../kustomization.yaml.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
sortOptions:
  order: fifo
resources:
  - namespace.yaml
  - lenders.yaml
  - fence.yaml
  - rbac.yaml
