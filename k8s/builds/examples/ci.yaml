# An account with which the steps of a CI system build: docs/build.md. It needs the hat of builder.yaml.
apiVersion: v1
kind: Namespace
metadata:
  name: ci
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: ci
  namespace: ci
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: ci
rules:
  - apiGroups: [society.zeta.io]
    resources: [clusternodes, hatbindings, hatpolicies, hats, hatswaps]
    verbs: [get, list, watch]
  - apiGroups: [society.zeta.io]
    resources: [hats]
    resourceNames: [builder]
    verbs: [wear]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: ci
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: ci
subjects:
  - kind: ServiceAccount
    name: ci
    namespace: ci
---
# `patch` is for the heartbeat. The controller of builds grants the access to each runner.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: ci
  namespace: ci
rules:
  - apiGroups: [society.zeta.io]
    resources: [hatbindings]
    verbs: [get, create, patch, delete]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: ci
  namespace: ci
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: ci
subjects:
  - kind: ServiceAccount
    name: ci
    namespace: ci
