# Generated from the types in crates/api: UPDATE_MANIFESTS=1 cargo test -p hatrack-api --test manifests
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: hatpolicies.society.zeta.io
spec:
  group: society.zeta.io
  names:
    categories:
    - society
    kind: HatPolicy
    plural: hatpolicies
    shortNames:
    - hp
    singular: hatpolicy
  scope: Cluster
  versions:
  - additionalPrinterColumns:
    - description: Hats that are currently worn
      jsonPath: .status.activeHats
      name: Active Hats
      type: integer
    - description: Bindings whose hat is currently worn
      jsonPath: .status.activeBindings
      name: Active Bindings
      type: integer
    - description: Number of HatSwaps in the last 24 hours
      jsonPath: .status.swapsLast24h
      name: Swaps 24h
      type: integer
    - description: Time since the last decision of the operator
      jsonPath: .status.lastReconciledAt
      name: Reconciled
      type: date
    - description: Time since the creation
      jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: >-
          HatPolicy defines the limits of the whole cluster. There is one object, named
          default.
        properties:
          spec:
            description: Limits of the whole cluster. An empty `spec` means the defaults.
            properties:
              bootstrap:
                description: >-
                  The first wearer of a quorum-gated hat. This binding needs no co-signers until
                  the hat has once had its quorum.
                nullable: true
                properties:
                  hat:
                    description: Name of the hat.
                    maxLength: 63
                    minLength: 1
                    pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                    type: string
                  wearer:
                    description: SPIFFE id of the first wearer.
                    maxLength: 512
                    minLength: 12
                    pattern: ^spiffe://[a-z0-9._-]+(/[A-Za-z0-9._-]+)+$
                    type: string
                required:
                - hat
                - wearer
                type: object
              enrollmentToken:
                description: Kind of the token with which a machine enrolls.
                enum:
                - ServiceAccount
                - Bootstrap
                nullable: true
                type: string
              identities:
                description: SPIFFE ids of people, by user name.
                items:
                  description: The SPIFFE id of a person.
                  properties:
                    grantAuthority:
                      description: |-
                        Whether this user gets the authority of the hats that its SPIFFE id wears. Defaults to false. Setting it requires the verb `bind` on
                        ClusterRoles.
                      nullable: true
                      type: boolean
                    spiffeID:
                      description: SPIFFE id of the person.
                      maxLength: 512
                      minLength: 12
                      pattern: ^spiffe://[a-z0-9._-]+(/[A-Za-z0-9._-]+)+$
                      type: string
                    user:
                      description: User name that the API server authenticates.
                      maxLength: 256
                      minLength: 1
                      type: string
                  required:
                  - spiffeID
                  - user
                  type: object
                maxItems: 256
                type: array
                x-kubernetes-list-map-keys:
                - user
                x-kubernetes-list-type: map
              nodeGraceSeconds:
                description: >-
                  Seconds without a renewed Lease after which a node stops its hats. Defaults to
                  300.
                format: int64
                maximum: 86400.0
                minimum: 1.0
                nullable: true
                type: integer
              restrictRelease:
                description: |-
                  Whether people need the verb `supervise` or `assign` on a hat to take it off somebody else. Service accounts and the controllers of
                  Kubernetes are not restricted. Defaults to true, except in a cluster that is older than this field: see `status.restrictReleaseByDefault`.
                nullable: true
                type: boolean
              sharing:
                description: Who gets the devices when several requests wait.
                enum:
                - Fair
                - Oldest
                nullable: true
                type: string
              swapRetentionDays:
                description: Days for which HatSwaps are kept. Defaults to 365.
                format: int64
                maximum: 36500.0
                minimum: 1.0
                nullable: true
                type: integer
              throttles:
                description: Limits of hats and wearers. A Hat can override some of them.
                nullable: true
                properties:
                  cooldownSeconds:
                    description: |-
                      Seconds after a wearer takes a hat off before the same wearer can get it again. Defaults to 300, and with fair sharing to 0 for a hat
                      that only gives devices.
                    format: int64
                    minimum: 0.0
                    nullable: true
                    type: integer
                  maxBindingsPerWearer:
                    description: |-
                      Maximum number of bindings of one wearer that have not ended. Defaults to 3, which with fair sharing leaves out the hats that only give
                      devices.
                    format: int64
                    minimum: 0.0
                    nullable: true
                    type: integer
                  maxNewHatsPerDay:
                    description: |-
                      Maximum number of Hats created within 24 hours that can be worn. Further new Hats have to wait. The four Hats that are
                      installed with the HatPolicy do not count. Defaults to 5.
                    format: int64
                    minimum: 0.0
                    nullable: true
                    type: integer
                  quorumDefaultSize:
                    description: Number of co-signers of a quorum-gated hat without `quorumSize`. Defaults to 3.
                    format: int64
                    minimum: 1.0
                    nullable: true
                    type: integer
                  stickyAttributionSeconds:
                    description: >-
                      Seconds after a wearer takes a hat off in which its effects are still
                      attributed to that wearer. Defaults to 600.
                    format: int64
                    minimum: 0.0
                    nullable: true
                    type: integer
                  warmupSeconds:
                    description: |-
                      Seconds with read-only authority before a hat becomes Active. Defaults to 180, and with fair sharing to 0 for a hat that only gives
                      devices.
                    format: int64
                    minimum: 0.0
                    nullable: true
                    type: integer
                type: object
              tickEmit:
                description: Where HatSwaps are announced.
                nullable: true
                properties:
                  enableEvents:
                    description: >-
                      Whether the operator creates an Event on the binding for each HatSwap. Defaults
                      to true.
                    nullable: true
                    type: boolean
                  enableLokiStructuredLogs:
                    description: Whether the operator logs each HatSwap. Defaults to true.
                    nullable: true
                    type: boolean
                  natsSubject:
                    description: >-
                      NATS subject of the messages, if the operator has a NATS server. Defaults to
                      `zeta.society.hats.ticks`.
                    maxLength: 256
                    minLength: 1
                    nullable: true
                    pattern: ^[^\s*>.]+(\.[^\s*>.]+)*$
                    type: string
                type: object
              trustDomain:
                description: Trust domain of SPIFFE ids, without `spiffe://`. Defaults to `cluster.local`.
                maxLength: 253
                minLength: 1
                nullable: true
                pattern: ^[a-z0-9._-]+$
                type: string
              ttlSecondsAfterEnd:
                description: Seconds for which a binding is kept after its end. Unlimited if absent.
                format: int64
                minimum: 0.0
                nullable: true
                type: integer
            type: object
          status:
            description: Observed state of the cluster's hats, written by the operator.
            nullable: true
            properties:
              activeBindings:
                description: Number of bindings in phase Warmup, Active or Probation.
                format: int64
                minimum: 0.0
                nullable: true
                type: integer
              activeHats:
                description: Number of hats that are currently worn.
                format: int64
                minimum: 0.0
                nullable: true
                type: integer
              bootstrapped:
                description: >-
                  Names of the hats whose exception in `spec.bootstrap` is over, because they
                  have had their quorum. It stays over if the Hat is created again.
                items:
                  maxLength: 63
                  type: string
                maxItems: 256
                type: array
                x-kubernetes-list-type: set
              conditions:
                description: Conditions by type.
                items:
                  description: >-
                    Condition contains details for one aspect of the current state of this API
                    Resource.
                  properties:
                    lastTransitionTime:
                      description: >-
                        lastTransitionTime is the last time the condition transitioned from one status
                        to another. This should be when the underlying condition changed.  If that is not
                        known, then using the time when the API field changed is acceptable.
                      format: date-time
                      type: string
                    message:
                      description: >-
                        message is a human readable message indicating details about the transition.
                        This may be an empty string.
                      type: string
                    observedGeneration:
                      description: >-
                        observedGeneration represents the .metadata.generation that the condition was
                        set based upon. For instance, if .metadata.generation is currently 12, but the
                        .status.conditions[x].observedGeneration is 9, the condition is out of date with
                        respect to the current state of the instance.
                      format: int64
                      type: integer
                    reason:
                      description: >-
                        reason contains a programmatic identifier indicating the reason for the
                        condition's last transition. Producers of specific condition types may define expected
                        values and meanings for this field, and whether the values are considered a
                        guaranteed API. The value should be a CamelCase string. This field may not be empty.
                      type: string
                    status:
                      description: status of the condition, one of True, False, Unknown.
                      type: string
                    type:
                      description: type of condition in CamelCase or in foo.example.com/CamelCase.
                      type: string
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  type: object
                maxItems: 16
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
              enrollmentTokenByDefault:
                description: Kind of the token with which a machine enrolls.
                enum:
                - ServiceAccount
                - Bootstrap
                nullable: true
                type: string
              lastReconciledAt:
                description: Time of the operator's last decision.
                format: date-time
                nullable: true
                type: string
              newHats:
                description: >-
                  Hats created in the last 24 hours that count towards `maxNewHatsPerDay`, oldest
                  first. Deleted Hats still count.
                items:
                  description: A Hat that was created in the last 24 hours. It may have been deleted since.
                  properties:
                    createdAt:
                      description: "`metadata.creationTimestamp` of the Hat."
                      format: date-time
                      type: string
                    name:
                      description: Name of the Hat.
                      maxLength: 63
                      minLength: 1
                      type: string
                  required:
                  - createdAt
                  - name
                  type: object
                maxItems: 1024
                type: array
                x-kubernetes-list-type: atomic
              restrictReleaseByDefault:
                description: |-
                  The value of an absent `spec.restrictRelease`. The operator sets it in a HatPolicy that has no status yet, so an upgrade leaves it absent,
                  which means false.
                nullable: true
                type: boolean
              sharingByDefault:
                description: Who gets the devices when several requests wait.
                enum:
                - Fair
                - Oldest
                nullable: true
                type: string
              swapIndex:
                description: >-
                  For each hat, the HatSwaps that a client needs in order to explain and predict
                  decisions. Only present if there are thousands of HatSwaps.
                items:
                  description: Names of HatSwaps of one hat.
                  properties:
                    hat:
                      description: Name of the hat.
                      maxLength: 63
                      type: string
                    names:
                      description: >-
                        Its newest HatSwaps, and those on which a cooldown, a succession or a turn
                        depends.
                      items:
                        maxLength: 253
                        type: string
                      maxItems: 2048
                      type: array
                  required:
                  - hat
                  - names
                  type: object
                maxItems: 256
                nullable: true
                type: array
                x-kubernetes-list-type: atomic
              swapsCompleteSince:
                description: >-
                  HatSwaps from before this time may have been deleted. Absent until the first
                  one is older than `swapRetentionDays`.
                format: date-time
                nullable: true
                type: string
              swapsLast24h:
                description: Number of HatSwaps in the last 24 hours.
                format: int64
                minimum: 0.0
                nullable: true
                type: integer
              verdicts:
                description: >-
                  The verdicts that decide who is on probation, now or later. They are copied
                  from the bindings, and apply after those are deleted.
                items:
                  description: >-
                    A verdict Probation or Restore, which applies to all bindings of a wearer for a
                    hat.
                  properties:
                    action:
                      description: Action of the verdict.
                      enum:
                      - Revoke
                      - Probation
                      - Restore
                      type: string
                    at:
                      description: Time from which the verdict applies.
                      format: date-time
                      type: string
                    bindingRef:
                      description: The HatBinding on which the verdict was given.
                      properties:
                        name:
                          description: Name of the binding.
                          maxLength: 253
                          type: string
                        namespace:
                          description: Namespace of the binding.
                          maxLength: 63
                          type: string
                        uid:
                          description: UID of the binding.
                          maxLength: 64
                          type: string
                      required:
                      - name
                      - namespace
                      - uid
                      type: object
                    by:
                      description: SPIFFE id of the supervisor.
                      maxLength: 512
                      type: string
                    hat:
                      description: Name of the hat.
                      maxLength: 63
                      type: string
                    reason:
                      description: Reason that the supervisor has given.
                      maxLength: 512
                      nullable: true
                      type: string
                    wearer:
                      description: SPIFFE id of the wearer.
                      maxLength: 512
                      type: string
                  required:
                  - action
                  - at
                  - bindingRef
                  - by
                  - hat
                  - wearer
                  type: object
                maxItems: 256
                type: array
                x-kubernetes-list-type: atomic
            type: object
        required:
        - spec
        title: HatPolicy
        type: object
        x-kubernetes-validations:
        - message: there is one HatPolicy, and its name is default
          rule: self.metadata.name == 'default'
    served: true
    storage: true
    subresources:
      status: {}
