# The spec is empty, because each apply would reset a field that is written here. `kubectl explain hatpolicy.spec --recursive` lists the
# fields, and docs/reference/resources.md their defaults.
#
# Do not remove `spec` itself: kubectl would delete it from existing clusters, with their identities.
apiVersion: society.zeta.io/v1alpha1
kind: HatPolicy
metadata:
  name: default
  annotations:
    argocd.argoproj.io/sync-wave: "1"
spec: {}
