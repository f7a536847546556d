# The nightly work of an agent, under a hat: it has a term, a size and a record, and a supervisor can end it. Put the agent's image into the
# hat, and its command after `--`. To try it now:
#
#   kubectl create job nightly-now --from cronjob/nightly -n default
#   kubectl logs -f job/nightly-now -n default
apiVersion: society.zeta.io/v1alpha1
kind: Hat
metadata:
  name: nightly
spec:
  description: Does the nightly work of an agent.
  # Without requirements, the hat needs no node, and kube-scheduler chooses one for the run.
  maxWearers: 1
  termSeconds: 7200
  throttles:
    warmupSeconds: 0
    cooldownSeconds: 0
  run:
    images:
      - localhost/hatrack:0.2.0
    sizes:
      - {name: small, cpu: 100m, memory: 128Mi}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: nightly
  namespace: default
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: nightly
rules:
  - apiGroups: [society.zeta.io]
    resources: [clusternodes, hatbindings, hatpolicies, hats, hatswaps]
    verbs: [get, list, watch]
  - apiGroups: [society.zeta.io]
    resources: [hats]
    resourceNames: [nightly]
    verbs: [wear]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: nightly
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: nightly
subjects:
  - kind: ServiceAccount
    name: nightly
    namespace: default
---
# `patch` is for the heartbeat. The controller of runs grants the access to each run's pod.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: nightly
  namespace: default
rules:
  - apiGroups: [society.zeta.io]
    resources: [hatbindings]
    verbs: [get, create, patch, delete]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: nightly
  namespace: default
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: nightly
subjects:
  - kind: ServiceAccount
    name: nightly
    namespace: default
---
apiVersion: batch/v1
kind: CronJob
metadata:
  name: nightly
  namespace: default
spec:
  schedule: "0 2 * * *"
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      backoffLimit: 0
      template:
        spec:
          serviceAccountName: nightly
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
              # --timeout limits the wait for the hat; the term limits the work.
              args:
                - run
                - nightly
                - --no-files
                - --timeout
                - 1h
                - --
                - sh
                - -c
                - echo "nightly work of $HATRACK_WEARER, until $HATRACK_EXPIRES_AT"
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
