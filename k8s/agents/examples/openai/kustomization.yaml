# The same agent, with a real model behind an OpenAI-compatible API. Fill in `url` and `model`, apply the folder, then store the API key:
#   kubectl create secret generic model -n lab --from-file=key=FILE
# For a server without keys, remove `keySecret`.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
sortOptions:
  order: fifo
resources:
  - ../scripted
patches:
  - target: {kind: Agent, name: scout}
    patch: |
      - op: replace
        path: /spec/probe
        value:
          url: https://models.example.org/v1
          model: NAME
          keySecret: model
      - op: remove
        path: /spec/template/spec/containers/1
