apiVersion: v1
kind: Namespace
metadata:
  name: lab
  labels:
    pod-security.kubernetes.io/enforce: restricted
---
# An agent in a loop must not fill etcd.
apiVersion: v1
kind: ResourceQuota
metadata:
  name: society
  namespace: lab
spec:
  hard:
    count/pheromones.society.zeta.io: "1000"
    count/proposals.society.zeta.io: "1000"
