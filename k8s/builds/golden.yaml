# The weekly build of the runner's image. It runs in BuildKit's own image, so a broken runner does not keep a new one from being built.
apiVersion: society.zeta.io/v1alpha1
kind: Hat
metadata:
  name: golden
  annotations:
    argocd.argoproj.io/sync-wave: "5"
spec:
  description: Builds the images in golden/ of the registry, in which other builds run.
  maxWearers: 1
  termSeconds: 3600
  throttles:
    warmupSeconds: 0
    cooldownSeconds: 0
  run:
    build: true
    images: [docker.io/moby/buildkit:v0.31.1]
    sizes:
      - {name: small, cpu: 500m, memory: 1Gi}
---
apiVersion: batch/v1
kind: CronJob
metadata:
  name: golden
  namespace: society-registry
  annotations:
    argocd.argoproj.io/sync-wave: "5"
spec:
  schedule: "17 3 * * 0"
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      # Kubernetes waits up to 6 minutes between two attempts, so they last about an hour.
      backoffLimit: 12
      activeDeadlineSeconds: 21600
      ttlSecondsAfterFinished: 604800
      template:
        spec:
          serviceAccountName: golden
          restartPolicy: Never
          securityContext:
            runAsNonRoot: true
            runAsUser: 65532
            runAsGroup: 65532
            seccompProfile:
              type: RuntimeDefault
          containers:
            - name: hatrack
              image: localhost/hatrack:0.2.0
              imagePullPolicy: Never
              args:
                - build
                - --hat=golden
                - --tag=runner:latest
                - --platform=linux/amd64,linux/arm64
                - --no-cache
                - --timeout=10m
                - /golden
              resources:
                requests:
                  cpu: 10m
                  memory: 32Mi
                limits:
                  memory: 128Mi
              securityContext:
                allowPrivilegeEscalation: false
                readOnlyRootFilesystem: true
                capabilities:
                  drop: [ALL]
              volumeMounts:
                - {name: golden, mountPath: /golden}
                - {name: tmp, mountPath: /tmp}
          volumes:
            - name: golden
              configMap:
                name: golden
            - name: tmp
              emptyDir: {}
