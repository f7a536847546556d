# After a wearer's SwapOff, the wearer cannot take the hat again until the cooldown is over. The cooldown of the hat precedes that of the HatPolicy.
apiVersion: templates.gatekeeper.sh/v1
kind: ConstraintTemplate
metadata:
  name: hatcooldown
spec:
  crd:
    spec:
      names:
        kind: HatCooldown
      validation:
        openAPIV3Schema:
          type: object
          properties:
            phases:
              description: Phases in which bindings are checked. A binding without a status is Pending.
              type: array
              items: {type: string}
  targets:
    - target: admission.k8s.gatekeeper.sh
      code:
        - engine: Rego
          source:
            version: v1
            rego: |
              package hatrack.cooldown

              binding := input.review.object

              wearer := binding.spec.wearer.spiffeID

              phase := object.get(binding, ["status", "phase"], "Pending")

              # Deletions are always allowed.
              judged if {
                phase in input.parameters.phases
                not input.review.operation == "DELETE"
                not binding.metadata.deletionTimestamp
              }

              hat := data.inventory.cluster["society.zeta.io/v1alpha1"].Hat[binding.spec.hat]

              policy := data.inventory.cluster["society.zeta.io/v1alpha1"].HatPolicy["default"]

              worn if phase in {"Warmup", "Active", "Probation"}

              # The time when the hat was put on, or now for a request.
              put_on := time.parse_rfc3339_ns(binding.status.boundAt) if {
                worn
              } else := time.now_ns()

              records := [swap | some swap in data.inventory.namespace["society-system"]["society.zeta.io/v1alpha1"].HatSwap]

              # Without records, the count in the HatPolicy shows whether none exist or they are not synced.
              violation contains {"msg": "no HatSwap is in the inventory, although HatPolicy default counts some: sync them"} if {
                judged
                count(records) == 0
                object.get(policy, ["status", "swapsLast24h"], 0) > 0
              }

              sharing := object.get(policy, ["spec", "sharing"], object.get(policy, ["status", "sharingByDefault"], "Oldest")) if {
                policy.status
              } else := object.get(policy, ["spec", "sharing"], "Fair")

              # With fair sharing, a hat that only gives devices is outside the default limits.
              allows_sweeps(name) if {
                sharing == "Fair"
                spec := data.inventory.cluster["society.zeta.io/v1alpha1"].Hat[name].spec
                count(spec.requirements.devices) > 0
                count(object.get(spec, ["authority", "rules"], [])) == 0
                count(object.get(spec, "supervises", [])) == 0
                object.get(spec, ["throttles", "quorumGated"], false) == false
              }

              usual := 0 if {
                allows_sweeps(binding.spec.hat)
              } else := 300

              seconds := object.get(hat, ["spec", "throttles", "cooldownSeconds"], object.get(policy, ["spec", "throttles", "cooldownSeconds"], usual))

              # For these reasons, the wearer did not take the hat off, or never wore it.
              excused := {"NodeLost", "DeviceLost", "HatGone", "Withdrawn"}

              # A record with a time in the future, from another clock, holds a request. For a worn hat, only earlier records count.
              preceded(_) if not worn

              preceded(occurred) if occurred <= put_on

              violation contains {"msg": msg} if {
                judged
                some swap in records
                swap.spec.event == "SwapOff"
                swap.spec.hat == binding.spec.hat
                swap.spec.wearer.spiffeID == wearer
                not object.get(swap.spec, "reason", "") in excused
                occurred := time.parse_rfc3339_ns(swap.spec.occurredAt)
                preceded(occurred)
                put_on < occurred + (seconds * 1000000000)
                msg := sprintf("%s took %s off at %s: the cooldown is %d s", [wearer, binding.spec.hat, swap.spec.occurredAt, seconds])
              }

              violation contains {"msg": sprintf("the hat %s is not in the inventory, so its limits are unknown", [binding.spec.hat])} if {
                judged
                not hat
              }

              violation contains {"msg": "HatPolicy default is not in the inventory, so its limits are unknown"} if {
                judged
                not policy
              }
---
apiVersion: constraints.gatekeeper.sh/v1beta1
kind: HatCooldown
metadata:
  name: hatrack
spec:
  enforcementAction: deny
  match:
    kinds:
      - apiGroups: [society.zeta.io]
        kinds: [HatBinding]
  parameters:
    phases: [Pending, Warmup, Active, Probation]
