# Generated from the types in crates/api: UPDATE_MANIFESTS=1 cargo test -p hatrack-api --test manifests
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: pheromones.society.zeta.io
spec:
  group: society.zeta.io
  names:
    categories:
    - society
    kind: Pheromone
    plural: pheromones
    shortNames:
    - ph
    singular: pheromone
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - description: Type of the signal
      jsonPath: .spec.type
      name: Type
      type: string
    - description: Its author
      jsonPath: .spec.source
      name: Source
      type: string
    - description: The agent that it is for
      jsonPath: .spec.target
      name: Target
      type: string
    - description: Time since the creation
      jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: >-
          Pheromone is a signal to the agents of a namespace. It fades, and causes no
          action.
        properties:
          spec:
            description: A message, and how fast it fades. Immutable.
            properties:
              emittedAt:
                description: Time from which the signal fades, if that is before its creation.
                format: date-time
                nullable: true
                pattern: >-
                  ^2[0-9]{3}-[0-9]{2}-[0-9]{2}T[0-9]{2}:[0-9]{2}:[0-9]{2}(\.[0-9]{1,9})?(Z|[+-][01][0-9]:[0-5][0-9])$
                type: string
              halfLifeMinutes:
                default: 10.0
                description: Minutes in which the intensity falls by half.
                format: double
                maximum: 10080.0
                minimum: 0.1
                type: number
                x-kubernetes-validations:
                - message: must be at least 0.1
                  rule: self > 0.0
              initialIntensity:
                default: 1.0
                description: Intensity at first.
                format: double
                maximum: 1.0
                minimum: 0.0
                type: number
              payload:
                description: The message.
                maxLength: 1024
                type: string
              source:
                description: "The author: its SPIFFE id or, for a service account of this namespace, its name."
                maxLength: 512
                pattern: ^(spiffe://[a-z0-9._-]+(/[A-Za-z0-9._-]+)+|[a-z0-9]([-.a-z0-9]*[a-z0-9])?)$
                type: string
              target:
                description: Name of the Agent that the signal is for. If absent, it is for all.
                maxLength: 63
                nullable: true
                pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                type: string
              type:
                description: A word in capitals, such as WARNING. Umwelts select signals by it.
                maxLength: 32
                pattern: ^[A-Z][A-Z0-9_]*$
                type: string
            required:
            - source
            - type
            type: object
            x-kubernetes-validations:
            - message: "a signal is immutable: emit a new one"
              rule: self == oldSelf
        required:
        - spec
        title: Pheromone
        type: object
    served: true
    storage: true
