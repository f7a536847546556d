apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - agents.yaml
  - umwelts.yaml
  - memories.yaml
  - pheromones.yaml
  - proposals.yaml
