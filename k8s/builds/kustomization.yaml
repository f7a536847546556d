# The optional component for `hatrack build`, applied after ../kustomization.yaml: a controller that writes a Job for each Active binding with
# spec.run.build, the registry, and the weekly build of the runner's image.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
sortOptions:
  order: fifo
resources:
  - namespace.yaml
  - configmaps.yaml
  - fence.yaml
  - rbac.yaml
  - registry.yaml
  - deployment.yaml
  - golden.yaml
