# Carries approved proposals out, with the authority of the hat executor. `hatrack release -n lab executor-applier` stops that.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: applier
  namespace: lab
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: applier
  namespace: lab
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: hatrack:applier
subjects:
  - kind: ServiceAccount
    name: applier
    namespace: lab
---
apiVersion: society.zeta.io/v1alpha1
kind: HatBinding
metadata:
  name: executor-applier
  namespace: lab
spec:
  hat: executor
  wearer:
    spiffeID: spiffe://cluster.local/ns/lab/sa/applier
    serviceAccountRef:
      name: applier
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: applier
  namespace: lab
spec:
  selector:
    matchLabels:
      app.kubernetes.io/name: applier
  template:
    metadata:
      labels:
        app.kubernetes.io/name: applier
    spec:
      serviceAccountName: applier
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: applier
          image: localhost/hatrack:0.2.0
          imagePullPolicy: Never
          args: [proposal, apply, --watch]
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
