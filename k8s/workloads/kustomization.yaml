# The workload controller, which creates the Deployments of Agents and the claims of Memories. Not listed in ../kustomization.yaml: without it,
# no part of hatrack may create workloads. Its fence is ../policies/workloads-fence.yaml.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - rbac.yaml
  - deployment.yaml
