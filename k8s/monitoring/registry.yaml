# Scrapes the registry of k8s/builds. In a cluster without builds, it finds no pod.
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: hatrack-registry
  namespace: society-system
spec:
  namespaceSelector:
    matchNames: [society-registry]
  selector:
    matchLabels:
      app.kubernetes.io/name: hatrack-registry
  podMetricsEndpoints:
    - port: tokens
      relabelings:
        - targetLabel: job
          replacement: hatrack-registry
