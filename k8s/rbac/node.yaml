# Generated from the types in crates/api: UPDATE_MANIFESTS=1 cargo test -p hatrack-api --test manifests
# Template of what one node may do: sed s/NAME/gpu-1/ node.yaml | kubectl apply -f -
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: hatrack:node:NAME
rules:
- apiGroups:
  - society.zeta.io
  resourceNames:
  - NAME
  resources:
  - clusternodes
  verbs:
  - create
  - get
  - list
  - patch
  - watch
- apiGroups:
  - society.zeta.io
  resourceNames:
  - NAME
  resources:
  - clusternodes/status
  verbs:
  - get
  - patch
- apiGroups:
  - coordination.k8s.io
  resourceNames:
  - NAME
  resources:
  - leases
  verbs:
  - create
  - get
  - patch
  - update
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: hatrack:node:NAME
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: hatrack:node:NAME
subjects:
- apiGroup: rbac.authorization.k8s.io
  kind: User
  name: society:node:NAME
