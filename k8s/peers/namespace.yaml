# Has a service account for each peer, and their bindings. No hat grants anything here.
apiVersion: v1
kind: Namespace
metadata:
  name: society-peers
  labels:
    pod-security.kubernetes.io/enforce: restricted
