# zot keeps the images. The token service beside it decides who may pull and push which of them.
apiVersion: v1
kind: Service
metadata:
  name: registry
  namespace: society-registry
  labels:
    app.kubernetes.io/name: hatrack-registry
  annotations:
    argocd.argoproj.io/sync-wave: "3"
spec:
  selector:
    app.kubernetes.io/name: hatrack-registry
  ports:
    - {name: registry, port: 5000}
    - {name: tokens, port: 5001}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: registry
  namespace: society-registry
  annotations:
    # With its pod, because some storage classes bind a claim only then.
    argocd.argoproj.io/sync-wave: "4"
spec:
  accessModes: [ReadWriteOnce]
  resources:
    requests:
      storage: 50Gi
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: registry
  namespace: society-registry
  annotations:
    argocd.argoproj.io/sync-wave: "4"
spec:
  # Only one zot can open the volume.
  strategy:
    type: Recreate
  selector:
    matchLabels:
      app.kubernetes.io/name: hatrack-registry
  template:
    metadata:
      labels:
        app.kubernetes.io/name: hatrack-registry
    spec:
      serviceAccountName: registry
      # zot gets no token of the API server.
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile:
          type: RuntimeDefault
      initContainers:
        # It goes on beside zot, which starts when the public key is written.
        - name: tokens
          restartPolicy: Always
          image: localhost/hatrack-operator:0.2.0
          imagePullPolicy: Never
          args: [tokens]
          ports:
            - {name: tokens, containerPort: 5001}
          startupProbe:
            httpGet: {path: /healthz, port: 5001}
            periodSeconds: 1
            failureThreshold: 120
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
          volumeMounts:
            - {name: private, mountPath: /run/private}
            - {name: public, mountPath: /run/public}
            - {name: account, mountPath: /var/run/secrets/kubernetes.io/serviceaccount, readOnly: true}
      containers:
        - name: zot
          image: ghcr.io/project-zot/zot-minimal:v2.1.23
          args: [serve, /etc/zot/config.json]
          # For S3: AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY.
          envFrom:
            - secretRef: {name: s3, optional: true}
          ports:
            - {name: registry, containerPort: 5000}
          readinessProbe:
            httpGet: {path: /readyz, port: 5000}
            periodSeconds: 2
            timeoutSeconds: 10
          resources:
            requests:
              cpu: 50m
              memory: 128Mi
            limits:
              memory: 1Gi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          volumeMounts:
            - {name: config, mountPath: /etc/zot, readOnly: true}
            - {name: public, mountPath: /run/public, readOnly: true}
            - {name: data, mountPath: /var/lib/registry}
      volumes:
        - name: config
          configMap:
            name: registry
        - name: data
          persistentVolumeClaim:
            claimName: registry
        - name: private
          emptyDir: {medium: Memory}
        - name: public
          emptyDir: {medium: Memory}
        - name: account
          projected:
            sources:
              - serviceAccountToken: {path: token}
              - configMap:
                  name: kube-root-ca.crt
                  items: [{key: ca.crt, path: ca.crt}]
              - downwardAPI:
                  items: [{path: namespace, fieldRef: {fieldPath: metadata.namespace}}]
