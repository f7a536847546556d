# The optional component for AI agents, applied after ../kustomization.yaml. Without it, no part of hatrack may create workloads, and the
# operator has only the permissions of ../rbac/operator.yaml.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
sortOptions:
  order: fifo
resources:
  - crds
  - policies
  - rbac
  - workloads
