# For a cluster with Argo CD: kubectl apply --server-side -k k8s/apps
# The ConfigMap has only the health checks. Server-side apply keeps the other keys of argocd-cm.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: argocd
resources:
  - hatrack.yaml
configMapGenerator:
  - name: argocd-cm
    files:
      - resource.customizations.health.society.zeta.io_HatBinding=health/hatbinding.lua
      - resource.customizations.health.society.zeta.io_ClusterNode=health/clusternode.lua
      - resource.customizations.health.society.zeta.io_Hat=health/hat.lua
      - resource.customizations.health.society.zeta.io_Agent=health/agent.lua
      - resource.customizations.health.society.zeta.io_Memory=health/memory.lua
      - resource.customizations.health.society.zeta.io_Proposal=health/proposal.lua
      - resource.customizations.health.society.zeta.io_Umwelt=health/umwelt.lua
    options:
      disableNameSuffixHash: true
      # Argo CD ignores ConfigMaps without this label.
      labels:
        app.kubernetes.io/part-of: argocd
