# Alerts, dashboard and targets for a cluster with the Prometheus operator: docs/monitoring.md.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - rules.yaml
  - operator.yaml
  - registry.yaml
configMapGenerator:
  - name: hatrack-dashboard
    namespace: society-system
    files: [hatrack.json=dashboard.json]
    options:
      disableNameSuffixHash: true
      labels:
        grafana_dashboard: "1"
