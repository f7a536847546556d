# `hatrack run` as a step of Argo Workflows, with the hat of gpu.yaml. A run starts at most once, so the workflow does the retries: each is a
# new request. Give the hat a volume, and let the command continue from its last checkpoint in /data. The step ends with the exit code of
# the command.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: training
  namespace: default
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: training
rules:
  - apiGroups: [society.zeta.io]
    resources: [clusternodes, hatbindings, hatpolicies, hats, hatswaps]
    verbs: [get, list, watch]
  - apiGroups: [society.zeta.io]
    resources: [hats]
    resourceNames: [trainer]
    verbs: [wear]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: training
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: training
subjects:
  - kind: ServiceAccount
    name: training
    namespace: default
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: training
  namespace: default
rules:
  - apiGroups: [society.zeta.io]
    resources: [hatbindings]
    verbs: [get, create, patch, delete]
  # For Argo's executor.
  - apiGroups: [argoproj.io]
    resources: [workflowtaskresults]
    verbs: [create, patch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: training
  namespace: default
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: training
subjects:
  - kind: ServiceAccount
    name: training
    namespace: default
---
apiVersion: argoproj.io/v1alpha1
kind: Workflow
metadata:
  name: training
  namespace: default
spec:
  serviceAccountName: training
  entrypoint: main
  templates:
    - name: main
      steps:
        - - name: train
            template: run
            arguments:
              parameters:
                - {name: gpus, value: "2"}
                - {name: script, value: /app/train.py}
        - - name: evaluate
            template: run
            arguments:
              parameters:
                - {name: gpus, value: "1"}
                - {name: script, value: /app/evaluate.py}
    - name: run
      inputs:
        parameters:
          - name: gpus
          - name: script
      retryStrategy:
        limit: "3"
        retryPolicy: Always
        # If the pod of a step dies, its run goes on for the heartbeat's grace of 2 minutes. The next attempt must not overlap with it.
        backoff:
          duration: 3m
      container:
        image: localhost/hatrack:0.2.0
        imagePullPolicy: Never
        command: [hatrack]
        args:
          - run
          - trainer
          - --no-files
          - --devices
          - gpu={{inputs.parameters.gpus}}
          - --timeout
          - 12h
          - --
          - python
          - "{{inputs.parameters.script}}"
