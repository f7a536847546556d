# One pod is enough: builds go on without it. It needs no leader election, because each write depends on the version that it has read.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: hatrack-builds
  namespace: society-system
  annotations:
    argocd.argoproj.io/sync-wave: "4"
spec:
  selector:
    matchLabels:
      app.kubernetes.io/name: hatrack-builds
  template:
    metadata:
      labels:
        app.kubernetes.io/name: hatrack-builds
    spec:
      serviceAccountName: hatrack-builds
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
          args: [builds]
          env:
            - name: HATRACK_HELPER_IMAGE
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
