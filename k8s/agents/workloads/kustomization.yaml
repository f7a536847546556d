# The workload controller, which creates the Deployments of Agents and the claims of Memories. Its fence is ../policies/workloads-fence.yaml.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - rbac.yaml
  - deployment.yaml
