# `hatrack peer serve` is the user society:lender.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: hatrack:lender
  annotations:
    argocd.argoproj.io/sync-wave: "3"
rules:
  - apiGroups: [society.zeta.io]
    resources: [hats]
    verbs: [list]
  # For the address of a service, and for the trust domain.
  - apiGroups: [society.zeta.io]
    resources: [clusternodes, hatpolicies]
    verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: hatrack:lender
  annotations:
    argocd.argoproj.io/sync-wave: "3"
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: hatrack:lender
subjects:
  - apiGroup: rbac.authorization.k8s.io
    kind: User
    name: society:lender
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: hatrack:lender
  namespace: society-peers
  annotations:
    argocd.argoproj.io/sync-wave: "3"
rules:
  - apiGroups: [""]
    resources: [serviceaccounts]
    verbs: [list, watch, impersonate]
  - apiGroups: [society.zeta.io]
    resources: [hatbindings]
    verbs: [list, watch]
  - apiGroups: [""]
    resources: [configmaps]
    resourceNames: [lenders]
    verbs: [patch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: hatrack:lender
  namespace: society-peers
  annotations:
    argocd.argoproj.io/sync-wave: "3"
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: hatrack:lender
subjects:
  - apiGroup: rbac.authorization.k8s.io
    kind: User
    name: society:lender
---
# What the lender does in the name of a peer. A request also needs the verb `wear`, which `hatrack peer add` grants. The patch is the heartbeat.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: hatrack:peers
  namespace: society-peers
  annotations:
    argocd.argoproj.io/sync-wave: "3"
rules:
  - apiGroups: [society.zeta.io]
    resources: [hatbindings]
    verbs: [create, patch, delete]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: hatrack:peers
  namespace: society-peers
  annotations:
    argocd.argoproj.io/sync-wave: "3"
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: hatrack:peers
subjects:
  - apiGroup: rbac.authorization.k8s.io
    kind: Group
    name: system:serviceaccounts:society-peers
