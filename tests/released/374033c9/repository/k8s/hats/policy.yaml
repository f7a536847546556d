# The limits of this cluster. Missing ones have defaults: kubectl explain hatpolicy.spec
apiVersion: society.zeta.io/v1alpha1
kind: HatPolicy
metadata:
  name: default
spec:
  trustDomain: cluster
