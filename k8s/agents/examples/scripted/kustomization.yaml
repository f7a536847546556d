# An agent that needs no vendor. docs/agents.md walks through it.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
sortOptions:
  order: fifo
resources:
  - namespace.yaml
  - agent.yaml
  - authority.yaml
  - applier.yaml
  - web.yaml
configMapGenerator:
  - name: scout
    namespace: lab
    files: [scout.sh, model.py]
    options:
      disableNameSuffixHash: true
