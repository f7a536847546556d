# The optional component for `hatrack run`, applied after ../kustomization.yaml. Its controller writes a Job for each Active binding with
# spec.run, and its stores keep the results.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
sortOptions:
  order: fifo
resources:
  - namespace.yaml
  - fence.yaml
  - rbac.yaml
  - store.yaml
  - deployment.yaml
  - daemonset.yaml
