# The roles of the operator. It may also write roles, which policies/operator-fence.yaml restricts to its grants.
#
# The operator is the user society:operator if it runs as a systemd service, and a service account if it runs in a pod (../operator).
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: hatrack:operator
rules:
  - apiGroups: [society.zeta.io]
    resources: [clusternodes, hats, hatpolicies]
    verbs: [get, list, watch]
  # Patch is for the finalizer, delete for bindings whose ttlSecondsAfterEnd is over or whose heartbeat has stopped.
  - apiGroups: [society.zeta.io]
    resources: [hatbindings]
    verbs: [get, list, watch, patch, delete]
  - apiGroups: [society.zeta.io]
    resources: [clusternodes/status, hats/status, hatbindings/status, hatpolicies/status]
    verbs: [patch]
  # The operator grants permissions that it does not have itself. This requires escalate and bind.
  - apiGroups: [rbac.authorization.k8s.io]
    resources: [roles, clusterroles]
    verbs: [list, watch, create, patch, delete, escalate, bind]
  - apiGroups: [rbac.authorization.k8s.io]
    resources: [rolebindings, clusterrolebindings]
    verbs: [list, watch, create, patch, delete]
  # For the labels of hats. policies/operator-nodes.yaml allows no other changes.
  - apiGroups: [""]
    resources: [nodes]
    verbs: [list, watch, patch]
  # Machines request certificates from this signer. policies/operator-approvals.yaml restricts the operator to their requests.
  - apiGroups: [certificates.k8s.io]
    resources: [certificatesigningrequests]
    verbs: [list, watch]
  - apiGroups: [certificates.k8s.io]
    resources: [certificatesigningrequests/approval]
    verbs: [update]
  - apiGroups: [certificates.k8s.io]
    resources: [signers]
    resourceNames: [kubernetes.io/kube-apiserver-client]
    verbs: [approve]
  # Events about bindings, in their namespaces, and about certificate requests.
  - apiGroups: [events.k8s.io]
    resources: [events]
    verbs: [create]
  # For the size of etcd, and the expiry of the certificates of k3s.
  - nonResourceURLs: [/metrics]
    verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: hatrack:operator
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: hatrack:operator
subjects:
  - apiGroup: rbac.authorization.k8s.io
    kind: User
    name: society:operator
  - kind: ServiceAccount
    name: hatrack-operator
    namespace: society-system
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: hatrack:operator
  namespace: society-system
rules:
  - apiGroups: [society.zeta.io]
    resources: [hatswaps]
    verbs: [get, list, watch, create, delete]
  # The Leases of the nodes, and that of the leading operator.
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    verbs: [get, list, watch, create, update, patch]
  # They record when the certificates of people expire.
  - apiGroups: [""]
    resources: [configmaps]
    verbs: [list]
  # Records which HatSwaps were announced.
  - apiGroups: [""]
    resources: [configmaps]
    verbs: [create]
  - apiGroups: [""]
    resources: [configmaps]
    resourceNames: [hatrack-announced]
    verbs: [get, patch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: hatrack:operator
  namespace: society-system
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: hatrack:operator
subjects:
  - apiGroup: rbac.authorization.k8s.io
    kind: User
    name: society:operator
  - kind: ServiceAccount
    name: hatrack-operator
    namespace: society-system
