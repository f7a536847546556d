# An optional second check of the operator's decisions, for clusters that run Gatekeeper 3.19 or newer:
#   hatrack manifests gatekeeper | kubectl apply -f -    (run it twice, because the templates create the resource types of the constraints)
#
# Gatekeeper checks copies that may be out of date, so two simultaneous requests can both pass. It finds mistakes of the operator and statuses
# that somebody else wrote: in its audit, or at once if its webhook also gets hatbindings/status. The tests check these policies and the
# operator's rules with the same cases (tests/gatekeeper/cases).
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
sortOptions:
  order: fifo
resources:
  - sync.yaml
  - cooldown.yaml
  - max-bindings.yaml
  - conflict.yaml
  - quorum.yaml
  - warmup.yaml
  - new-hats.yaml
  - supervisor-cycle.yaml
