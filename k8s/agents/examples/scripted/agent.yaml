apiVersion: v1
kind: ServiceAccount
metadata:
  name: scout
  namespace: lab
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: scout
  namespace: lab
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: hatrack:agent
subjects:
  - kind: ServiceAccount
    name: scout
    namespace: lab
---
apiVersion: society.zeta.io/v1alpha1
kind: Umwelt
metadata:
  name: helpers
  namespace: lab
spec:
  affordances: [observer, scaler]
  senses: [STATE, WARNING]
---
apiVersion: society.zeta.io/v1alpha1
kind: Memory
metadata:
  name: scout
  namespace: lab
spec:
  owner: scout
  size: 1Gi
  retention: Compost
  compostDays: 7
---
apiVersion: society.zeta.io/v1alpha1
kind: Agent
metadata:
  name: scout
  namespace: lab
spec:
  description: Counts its starts, and proposes to scale web
  umwelt: helpers
  memory: scout
  probe:
    url: http://127.0.0.1:8000/v1
    model: scripted
    periodSeconds: 60
  template:
    spec:
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        seccompProfile:
          type: RuntimeDefault
      volumes:
        - name: scripts
          configMap:
            name: scout
      containers:
        - name: agent
          image: localhost/hatrack:0.2.0
          imagePullPolicy: Never
          command: [sh, /scripts/scout.sh, /memory]
          volumeMounts:
            - name: scripts
              mountPath: /scripts
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
        - name: model
          image: docker.io/library/python:3.13-alpine
          command: [python3, /scripts/model.py, "8000"]
          volumeMounts:
            - name: scripts
              mountPath: /scripts
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
