apiVersion: v1
kind: ServiceAccount
metadata:
  name: hatrack-runs
  namespace: society-system
  annotations:
    argocd.argoproj.io/sync-wave: "3"
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: hatrack:runs
  annotations:
    argocd.argoproj.io/sync-wave: "3"
rules:
  - apiGroups: [society.zeta.io]
    resources: [hatbindings]
    verbs: [get, list, watch, patch, delete]
  - apiGroups: [society.zeta.io]
    resources: [clusternodes, hats, hatpolicies, hatswaps]
    verbs: [get]
  # Kubernetes 1.36 asks for this, in the whole cluster, before it accepts the allocation of a claim.
  - apiGroups: [resource.k8s.io]
    resources: [resourceclaims/binding]
    verbs: [patch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: hatrack:runs
  annotations:
    argocd.argoproj.io/sync-wave: "3"
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: hatrack:runs
subjects:
  - kind: ServiceAccount
    name: hatrack-runs
    namespace: society-system
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: hatrack:runs
  namespace: society-runs
  annotations:
    argocd.argoproj.io/sync-wave: "3"
rules:
  - apiGroups: [batch]
    resources: [jobs]
    verbs: [get, list, watch, create, patch, delete]
  # It patches only the deadline, and the addresses of the stores and of the other ranks of a job.
  - apiGroups: [""]
    resources: [pods]
    verbs: [get, list, watch, patch]
  # To say why a pod does not start.
  - apiGroups: [""]
    resources: [events]
    verbs: [list]
  - apiGroups: [resource.k8s.io]
    resources: [resourceclaims]
    verbs: [get, create]
  - apiGroups: [resource.k8s.io]
    resources: [resourceclaims/status]
    verbs: [patch]
  - apiGroups: [rbac.authorization.k8s.io]
    resources: [roles, rolebindings]
    verbs: [get, create, patch, delete]
  # Lets a run reach the machine with its phones, or the other ranks of its job.
  - apiGroups: [networking.k8s.io]
    resources: [networkpolicies]
    verbs: [get, create]
  # The keys of wearers and of tunnels, and the wearers' own secrets.
  - apiGroups: [""]
    resources: [secrets]
    verbs: [get, create, patch]
  # Only to grant them to wearers: RBAC lets nobody grant more than it has.
  - apiGroups: [""]
    resources: [pods/log]
    verbs: [get]
  - apiGroups: [""]
    resources: [pods/attach, pods/exec, pods/portforward]
    verbs: [get, create]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: hatrack:runs
  namespace: society-runs
  annotations:
    argocd.argoproj.io/sync-wave: "3"
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: hatrack:runs
subjects:
  - kind: ServiceAccount
    name: hatrack-runs
    namespace: society-system
---
# `hatrack run` looks for the namespace, so that it takes no hat in a cluster that cannot run its command.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: hatrack:runs-exist
  namespace: society-runs
  annotations:
    argocd.argoproj.io/sync-wave: "3"
rules:
  - apiGroups: [""]
    resources: [namespaces]
    resourceNames: [society-runs]
    verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: hatrack:runs-exist
  namespace: society-runs
  annotations:
    argocd.argoproj.io/sync-wave: "3"
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: hatrack:runs-exist
subjects:
  - apiGroup: rbac.authorization.k8s.io
    kind: Group
    name: system:authenticated
---
# The operator places a run only where the volume of its hat can be mounted.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: hatrack:operator-volumes
  namespace: society-runs
  annotations:
    argocd.argoproj.io/sync-wave: "3"
rules:
  - apiGroups: [""]
    resources: [persistentvolumeclaims]
    verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: hatrack:operator-volumes
  namespace: society-runs
  annotations:
    argocd.argoproj.io/sync-wave: "3"
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: hatrack:operator-volumes
subjects:
  - apiGroup: rbac.authorization.k8s.io
    kind: User
    name: society:operator
  - kind: ServiceAccount
    name: hatrack-operator
    namespace: society-system
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: hatrack:operator-volumes
  annotations:
    argocd.argoproj.io/sync-wave: "3"
rules:
  - apiGroups: [""]
    resources: [persistentvolumes]
    verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: hatrack:operator-volumes
  annotations:
    argocd.argoproj.io/sync-wave: "3"
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: hatrack:operator-volumes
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
  name: hatrack:runs
  namespace: society-store
  annotations:
    argocd.argoproj.io/sync-wave: "3"
rules:
  - apiGroups: [""]
    resources: [configmaps]
    verbs: [get, list, watch, create, patch, delete]
  - apiGroups: [""]
    resources: [pods]
    verbs: [list]
  - apiGroups: [rbac.authorization.k8s.io]
    resources: [rolebindings]
    verbs: [get, list, create, patch, delete]
  - apiGroups: [rbac.authorization.k8s.io]
    resources: [roles]
    resourceNames: ["hatrack:store-client"]
    verbs: [bind]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: hatrack:runs
  namespace: society-store
  annotations:
    argocd.argoproj.io/sync-wave: "3"
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: hatrack:runs
subjects:
  - kind: ServiceAccount
    name: hatrack-runs
    namespace: society-system
---
# The controller binds each wearer to this with its first run.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: hatrack:store-client
  namespace: society-store
  annotations:
    argocd.argoproj.io/sync-wave: "3"
rules:
  - apiGroups: [""]
    resources: [configmaps]
    verbs: [get, list, watch, delete]
  - apiGroups: [""]
    resources: [pods]
    verbs: [get, list]
  - apiGroups: [""]
    resources: [pods/portforward]
    verbs: [get, create]
---
# `hatrack submit` looks for the namespace.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: hatrack:store-exists
  namespace: society-store
  annotations:
    argocd.argoproj.io/sync-wave: "3"
rules:
  - apiGroups: [""]
    resources: [namespaces]
    resourceNames: [society-store]
    verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: hatrack:store-exists
  namespace: society-store
  annotations:
    argocd.argoproj.io/sync-wave: "3"
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: hatrack:store-exists
subjects:
  - apiGroup: rbac.authorization.k8s.io
    kind: Group
    name: system:authenticated
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: hatrack-store
  namespace: society-store
  annotations:
    argocd.argoproj.io/sync-wave: "3"
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: hatrack:store
  namespace: society-store
  annotations:
    argocd.argoproj.io/sync-wave: "3"
rules:
  - apiGroups: [""]
    resources: [configmaps]
    verbs: [get, list]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: hatrack:store
  namespace: society-store
  annotations:
    argocd.argoproj.io/sync-wave: "3"
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: hatrack:store
subjects:
  - kind: ServiceAccount
    name: hatrack-store
    namespace: society-store
