apiVersion: society.zeta.io/v1alpha1
kind: Hat
metadata:
  name: scaler
spec:
  description: Changes Deployments without a review while the risk is low.
  authority:
    rules:
      - apiGroups: [apps]
        resources: [deployments]
        verbs: [get, list, propose]
  throttles:
    warmupSeconds: 0
---
apiVersion: society.zeta.io/v1alpha1
kind: HatBinding
metadata:
  name: scaler-scout
  namespace: lab
spec:
  hat: scaler
  wearer:
    spiffeID: spiffe://cluster.local/ns/lab/sa/scout
    serviceAccountRef:
      name: scout
