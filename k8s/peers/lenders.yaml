# Each `hatrack peer serve` enters its address and host key, which `hatrack peer add` prints.
apiVersion: v1
kind: ConfigMap
metadata:
  name: lenders
  namespace: society-peers
  annotations:
    argocd.argoproj.io/sync-wave: "1"
