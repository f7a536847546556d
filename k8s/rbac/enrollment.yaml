# Allows certificate requests by machines with a token, and by machines that renew their certificate. Kubelets have this right
# already.
#
# A request alone grants nothing, because it needs an approval. These subjects can read all requests, which contain no secrets.
apiVersion: v1
kind: Namespace
metadata:
  # Has a service account for each token. Whoever can make one there can enroll a machine.
  name: society-enrollment
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: hatrack:enrollment
rules:
  - apiGroups: [certificates.k8s.io]
    resources: [certificatesigningrequests]
    verbs: [create, get, list, watch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: hatrack:enrollment
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: hatrack:enrollment
subjects:
  - apiGroup: rbac.authorization.k8s.io
    kind: Group
    name: system:serviceaccounts:society-enrollment
  - apiGroup: rbac.authorization.k8s.io
    kind: Group
    name: system:bootstrappers:society
  - apiGroup: rbac.authorization.k8s.io
    kind: Group
    name: society:nodes
---
# The operator revokes a token when its machine has enrolled.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: hatrack:used-tokens
  namespace: society-enrollment
rules:
  - apiGroups: [""]
    resources: [serviceaccounts]
    verbs: [delete]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: hatrack:used-tokens
  namespace: society-enrollment
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: hatrack:used-tokens
subjects:
  - apiGroup: rbac.authorization.k8s.io
    kind: User
    name: society:operator
  - kind: ServiceAccount
    name: hatrack-operator
    namespace: society-system
---
# The same for a bootstrap token. policies/operator-tokens.yaml keeps the operator from deleting any other Secret.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: hatrack:used-tokens
  namespace: kube-system
rules:
  - apiGroups: [""]
    resources: [secrets]
    verbs: [delete]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: hatrack:used-tokens
  namespace: kube-system
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: hatrack:used-tokens
subjects:
  - apiGroup: rbac.authorization.k8s.io
    kind: User
    name: society:operator
  - kind: ServiceAccount
    name: hatrack-operator
    namespace: society-system
