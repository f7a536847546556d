# The operator in pods, for clusters that do not run it as a service on the control-plane machines. One pod leads, the other waits.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: hatrack-operator
  namespace: society-system
  annotations:
    argocd.argoproj.io/sync-wave: "4"
  labels:
    app.kubernetes.io/name: hatrack-operator
spec:
  replicas: 2
  selector:
    matchLabels:
      app.kubernetes.io/name: hatrack-operator
  strategy:
    rollingUpdate:
      maxUnavailable: 1
      maxSurge: 0
  template:
    metadata:
      labels:
        app.kubernetes.io/name: hatrack-operator
    spec:
      serviceAccountName: hatrack-operator
      priorityClassName: system-cluster-critical
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        seccompProfile:
          type: RuntimeDefault
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels:
                    app.kubernetes.io/name: hatrack-operator
      tolerations:
        - key: node-role.kubernetes.io/control-plane
          operator: Exists
          effect: NoSchedule
      containers:
        - name: operator
          image: localhost/hatrack-operator:0.2.0
          imagePullPolicy: Never
          args: [run]
          env:
            - name: HATRACK_LISTEN
              value: "[::]:9471"
            # Identifies the leader.
            - name: HATRACK_NAME
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
          ports:
            - name: metrics
              containerPort: 9471
          livenessProbe:
            httpGet:
              path: /healthz
              port: metrics
          readinessProbe:
            httpGet:
              path: /readyz
              port: metrics
          resources:
            requests:
              cpu: 50m
              memory: 64Mi
            limits:
              memory: 256Mi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
