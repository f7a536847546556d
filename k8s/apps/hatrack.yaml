# Makes Argo CD apply `k8s/` of your repository: put its address into repoURL. Sync waves in the manifests set the order.
apiVersion: argoproj.io/v1alpha1
kind: Application
metadata:
  name: hatrack
  namespace: argocd
spec:
  project: default
  source:
    repoURL: https://example.org/cluster.git
    targetRevision: HEAD
    path: k8s
  destination:
    server: https://kubernetes.default.svc
    namespace: society-system
  syncPolicy:
    automated:
      selfHeal: true
      # Removing a manifest by mistake must not delete hats of the cluster.
      prune: false
    syncOptions:
      - ServerSideApply=true
      - RespectIgnoreDifferences=true
  # People add co-signatures and verdicts, which cannot be removed. Argo CD must not try.
  ignoreDifferences:
    - group: society.zeta.io
      kind: HatBinding
      jqPathExpressions: [.spec.cosignedBy, .spec.verdicts]
