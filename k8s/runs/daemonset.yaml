# Serves the kept files of runs, and deletes them when they expire. It must also run on a node that is cordoned or short of disk.
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: hatrack-store
  namespace: society-store
  annotations:
    # It is unhealthy while one machine is off, which must not hold up what follows.
    argocd.argoproj.io/sync-wave: "5"
spec:
  selector:
    matchLabels:
      app.kubernetes.io/name: hatrack-store
  # A node that is off must not hold up the others.
  updateStrategy:
    rollingUpdate:
      maxUnavailable: 100%
  template:
    metadata:
      labels:
        app.kubernetes.io/name: hatrack-store
    spec:
      serviceAccountName: hatrack-store
      priorityClassName: system-node-critical
      enableServiceLinks: false
      terminationGracePeriodSeconds: 5
      tolerations:
        - operator: Exists
      securityContext:
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: store
          image: localhost/hatrack:0.2.0
          imagePullPolicy: Never
          args: [run-files, store, /store]
          env:
            - name: HATRACK_NODE
              valueFrom:
                fieldRef:
                  fieldPath: spec.nodeName
          readinessProbe:
            tcpSocket:
              port: 7171
          resources:
            requests:
              cpu: 10m
              memory: 16Mi
            limits:
              memory: 256Mi
          # As root, because the files of a command can have any owner and mode.
          securityContext:
            runAsUser: 0
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
              add: [DAC_OVERRIDE, FOWNER]
          volumeMounts:
            - name: store
              mountPath: /store
      volumes:
        - name: store
          persistentVolumeClaim:
            claimName: hatrack-store
