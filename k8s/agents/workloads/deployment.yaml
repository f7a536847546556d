# One pod is enough: agents keep running without it. It needs no leader election, because two pods would write the same.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: hatrack-workloads
  namespace: society-system
  annotations:
    argocd.argoproj.io/sync-wave: "4"
spec:
  selector:
    matchLabels:
      app.kubernetes.io/name: hatrack-workloads
  template:
    metadata:
      labels:
        app.kubernetes.io/name: hatrack-workloads
    spec:
      serviceAccountName: hatrack-workloads
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: controller
          image: localhost/hatrack-operator:0.2.0
          imagePullPolicy: Never
          args: [workloads]
          env:
            - name: HATRACK_PROBE_IMAGE
              value: localhost/hatrack:0.2.0
          resources:
            requests:
              cpu: 10m
              memory: 32Mi
            limits:
              memory: 256Mi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
