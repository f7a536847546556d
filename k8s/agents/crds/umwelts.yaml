# Generated from the types in crates/api: UPDATE_MANIFESTS=1 cargo test -p hatrack-api --test manifests
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: umwelts.society.zeta.io
spec:
  group: society.zeta.io
  names:
    categories:
    - society
    kind: Umwelt
    plural: umwelts
    shortNames:
    - uw
    singular: umwelt
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - description: Hats that its agents may wear
      jsonPath: .spec.affordances
      name: Affordances
      type: string
    - description: Types of signals that its agents sense
      jsonPath: .spec.senses
      name: Senses
      type: string
    - description: Number of its agents
      jsonPath: .status.agents
      name: Agents
      type: integer
    - description: Time since the creation
      jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: >-
          Umwelt limits the hats that its agents may wear, and selects the signals that
          they sense.
        properties:
          spec:
            description: Limits for all agents that name this Umwelt.
            properties:
              affordances:
                description: >-
                  Names of the hats that its agents may wear. `*` at the end stands for any text.
                  If empty, they may wear none.
                items:
                  maxLength: 63
                  minLength: 1
                  pattern: ^[-a-z0-9]*\*?$
                  type: string
                maxItems: 64
                type: array
              senses:
                description: >-
                  Types of the signals that its agents sense. `*` at the end stands for any text.
                  If empty, they sense none.
                items:
                  maxLength: 32
                  minLength: 1
                  pattern: ^[A-Z0-9_]*\*?$
                  type: string
                maxItems: 64
                type: array
            type: object
          status:
            description: Observed state of an Umwelt, written by the operator.
            nullable: true
            properties:
              agents:
                description: Number of agents that name this Umwelt.
                format: int64
                type: integer
              observedGeneration:
                description: The generation that this status is about.
                format: int64
                type: integer
              unmatched:
                description: Affordances that include no existing hat.
                items:
                  maxLength: 63
                  type: string
                maxItems: 64
                type: array
            required:
            - agents
            - observedGeneration
            - unmatched
            type: object
        required:
        - spec
        title: Umwelt
        type: object
    served: true
    storage: true
    subresources:
      status: {}
