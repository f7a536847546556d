# An identity has at most maxBindingsPerWearer live bindings. Bindings without a status are live. Of waiting ones, the oldest come first.
apiVersion: templates.gatekeeper.sh/v1
kind: ConstraintTemplate
metadata:
  name: hatmaxbindings
spec:
  crd:
    spec:
      names:
        kind: HatMaxBindings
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
              package hatrack.maxbindings

              binding := input.review.object

              wearer := binding.spec.wearer.spiffeID

              phase := object.get(binding, ["status", "phase"], "Pending")

              # Deletions are always allowed.
              judged if {
                phase in input.parameters.phases
                not input.review.operation == "DELETE"
                not binding.metadata.deletionTimestamp
              }

              policy := data.inventory.cluster["society.zeta.io/v1alpha1"].HatPolicy["default"]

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

              counts(_) if is_number(policy.spec.throttles.maxBindingsPerWearer)

              counts(one) if not allows_sweeps(one.spec.hat)

              others := [other |
                some namespace, name
                other := data.inventory.namespace[namespace]["society.zeta.io/v1alpha1"].HatBinding[name]
                [namespace, name] != [binding.metadata.namespace, binding.metadata.name]
                other.spec.wearer.spiffeID == wearer
                counts(other)
              ]

              most := object.get(policy, ["spec", "throttles", "maxBindingsPerWearer"], 3)

              worn_phases := {"Warmup", "Active", "Probation"}

              ended_phases := {"Revoked", "Expired", "Released"}

              phase_of(other) := object.get(other, ["status", "phase"], "Pending")

              order(one) := [time.parse_rfc3339_ns(one.metadata.creationTimestamp), one.metadata.uid]

              precedes(other) if phase_of(other) in worn_phases

              # If the binding has no creation time yet, all others count as earlier.
              precedes(other) if {
                not phase_of(other) in ended_phases
                not order(binding) < order(other)
              }

              violation contains {"msg": msg} if {
                judged
                counts(binding)
                before := [other | some other in others; precedes(other)]
                count(before) >= most
                msg := sprintf("%s has %d other live bindings, %d are allowed", [wearer, count(before), most])
              }

              violation contains {"msg": "HatPolicy default is not in the inventory, so its limits are unknown"} if {
                judged
                not policy
              }
---
apiVersion: constraints.gatekeeper.sh/v1beta1
kind: HatMaxBindings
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
