# Generated from the types in crates/api: UPDATE_MANIFESTS=1 cargo test -p hatrack-api --test manifests
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: hatswaps.society.zeta.io
spec:
  group: society.zeta.io
  names:
    categories:
    - society
    kind: HatSwap
    plural: hatswaps
    shortNames:
    - hs
    singular: hatswap
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - description: Name of the hat
      jsonPath: .spec.hat
      name: Hat
      type: string
    - description: Kind of the transition
      jsonPath: .spec.event
      name: Event
      type: string
    - description: Identity of the wearer
      jsonPath: .spec.wearer.spiffeID
      name: Wearer
      type: string
    - description: Time since the transition
      jsonPath: .spec.occurredAt
      name: When
      type: date
    - description: Reason of the transition
      jsonPath: .spec.reason
      name: Reason
      type: string
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: HatSwap is the immutable record of one transition of a HatBinding.
        properties:
          spec:
            description: A transition of a HatBinding.
            properties:
              bindingRef:
                description: The HatBinding.
                nullable: true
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
              event:
                description: Kind of the transition.
                enum:
                - SwapOn
                - SwapOff
                - WarmupBegin
                - WarmupEnd
                - Probation
                - QuorumGrant
                - Throttled
                type: string
              hat:
                description: Name of the hat.
                maxLength: 63
                minLength: 1
                type: string
              message:
                description: Explanation for people.
                maxLength: 1024
                nullable: true
                type: string
              occurredAt:
                description: Time of the transition.
                format: date-time
                type: string
              outcome:
                description: >-
                  Status of the binding after the transition. An operator that finds the record
                  without this status completes the transition.
                nullable: true
                properties:
                  boundAt:
                    description: Time when the hat was put on.
                    format: date-time
                    nullable: true
                    type: string
                  devices:
                    description: Devices after the transition.
                    items:
                      maxLength: 63
                      type: string
                    maxItems: 64
                    type: array
                  endedAt:
                    description: Time when the binding ended.
                    format: date-time
                    nullable: true
                    type: string
                  expiresAt:
                    description: End of the term.
                    format: date-time
                    nullable: true
                    type: string
                  nodeName:
                    description: Node after the transition.
                    maxLength: 51
                    nullable: true
                    type: string
                  phase:
                    description: Phase after the transition.
                    enum:
                    - Pending
                    - Warmup
                    - Active
                    - Probation
                    - Revoked
                    - Expired
                    - Released
                    type: string
                  resources:
                    description: Cores and memory after the transition.
                    nullable: true
                    properties:
                      memoryBytes:
                        description: Memory in bytes.
                        format: int64
                        minimum: 0.0
                        type: integer
                      millicores:
                        description: Thousandths of a core.
                        format: int64
                        minimum: 0.0
                        type: integer
                    required:
                    - memoryBytes
                    - millicores
                    type: object
                  share:
                    description: Share of these devices after the transition.
                    nullable: true
                    properties:
                      bytes:
                        description: Memory of each card, in bytes.
                        format: int64
                        minimum: 1.0
                        type: integer
                      thousandths:
                        description: >-
                          The same as thousandths of a card, added up over all of them. Turns and usage
                          count these.
                        format: int64
                        minimum: 1.0
                        type: integer
                    required:
                    - bytes
                    - thousandths
                    type: object
                  stickyAttributionEndsAt:
                    description: End of the time in which effects of the hat are still attributed to this wearer.
                    format: date-time
                    nullable: true
                    type: string
                  warmupEndsAt:
                    description: End of the warmup.
                    format: date-time
                    nullable: true
                    type: string
                  wornSince:
                    description: >-
                      Time since which the wearer has worn the hat without a pause, if bindings
                      overlap.
                    format: date-time
                    nullable: true
                    type: string
                required:
                - phase
                type: object
              previousWearer:
                description: Previous wearer of the hat, if a term has ended or the hat has passed on.
                nullable: true
                properties:
                  revokedAt:
                    description: Time when the previous wearer took the hat off.
                    format: date-time
                    nullable: true
                    type: string
                  spiffeID:
                    description: SPIFFE id of the previous wearer.
                    maxLength: 512
                    minLength: 12
                    pattern: ^spiffe://[a-z0-9._-]+(/[A-Za-z0-9._-]+)+$
                    type: string
                required:
                - spiffeID
                type: object
              reason:
                description: Machine-readable reason, as one word.
                maxLength: 64
                nullable: true
                type: string
              throttleName:
                description: Name of the rule that holds the request. Only for the event `Throttled`.
                maxLength: 64
                nullable: true
                type: string
              wearer:
                description: The wearer.
                properties:
                  spiffeID:
                    description: SPIFFE id of the wearer.
                    maxLength: 512
                    minLength: 12
                    pattern: ^spiffe://[a-z0-9._-]+(/[A-Za-z0-9._-]+)+$
                    type: string
                required:
                - spiffeID
                type: object
            required:
            - event
            - hat
            - occurredAt
            - wearer
            type: object
            x-kubernetes-map-type: atomic
            x-kubernetes-validations:
            - message: "a HatSwap is immutable: it says what happened"
              rule: self == oldSelf
        required:
        - spec
        title: HatSwap
        type: object
    selectableFields:
    - jsonPath: .spec.hat
    served: true
    storage: true
