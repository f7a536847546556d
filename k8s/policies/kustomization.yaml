# The policies set the default `scope: "*"`, because otherwise kubectl would update them at each apply.
# Without gatekeeper/, which is an optional second check for clusters that run Gatekeeper.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
commonAnnotations:
  argocd.argoproj.io/sync-wave: "2"
resources:
  - node-objects.yaml
  - node-leases.yaml
  - node-statuses.yaml
  - bindings.yaml
  - cosignatures.yaml
  - verdicts.yaml
  - releases.yaml
  - records.yaml
  - statuses.yaml
  - limits.yaml
  - run-inputs.yaml
  - run-keys.yaml
  - changes.yaml
  - operator-approvals.yaml
  - operator-fence.yaml
  - operator-nodes.yaml
  - operator-tokens.yaml
