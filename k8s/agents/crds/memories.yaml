# Generated from the types in crates/api: UPDATE_MANIFESTS=1 cargo test -p hatrack-api --test manifests
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: memories.society.zeta.io
spec:
  group: society.zeta.io
  names:
    categories:
    - society
    kind: Memory
    plural: memories
    shortNames:
    - mem
    singular: memory
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - description: Name of the Agent
      jsonPath: .spec.owner
      name: Owner
      type: string
    - description: Size of the volume
      jsonPath: .spec.size
      name: Size
      type: string
    - description: Effect of deleting the owner
      jsonPath: .spec.retention
      name: Retention
      type: string
    - description: State of the memory
      jsonPath: .status.phase
      name: Phase
      type: string
    - description: Time since the creation
      jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    - description: Why the claim is not as specified
      jsonPath: .status.problem
      name: Problem
      type: string
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: Memory is a PersistentVolumeClaim of the same name that can outlive its agent.
        properties:
          spec:
            description: The volume, and how long it is kept without its owner.
            properties:
              compostDays:
                description: Days for which Compost keeps the claim. Defaults to 30.
                format: int64
                maximum: 3650.0
                minimum: 1.0
                nullable: true
                type: integer
              owner:
                description: Name of the Agent. Immutable.
                maxLength: 63
                pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                type: string
              retention:
                default: Retain
                description: "Effect of deleting the owner: Retain keeps the claim, Compost keeps it for `compostDays`, and Delete deletes it."
                enum:
                - Retain
                - Compost
                - Delete
                type: string
              size:
                description: Size of the volume, such as 1Gi. It can only grow.
                maxLength: 16
                pattern: ^[0-9]+(\.[0-9]+)?[MGT]i?$
                type: string
              storageClass:
                description: Storage class. Defaults to that of the cluster. Immutable.
                maxLength: 253
                nullable: true
                pattern: ^[a-z0-9]([-.a-z0-9]*[a-z0-9])?$
                type: string
            required:
            - owner
            - size
            type: object
            x-kubernetes-validations:
            - message: spec.owner is immutable
              rule: self.owner == oldSelf.owner
            - message: spec.storageClass is immutable
              rule: >-
                has(self.storageClass) == has(oldSelf.storageClass) && (!has(self.storageClass)
                || self.storageClass == oldSelf.storageClass)
            - message: spec.size can only grow
              rule: "!quantity(self.size).isLessThan(quantity(oldSelf.size))"
            - message: spec.compostDays needs the retention Compost
              rule: "!has(self.compostDays) || self.retention == 'Compost'"
          status:
            description: Observed state of a memory, written by the workload controller.
            nullable: true
            properties:
              compostingSince:
                description: Time from which `compostDays` count.
                format: date-time
                nullable: true
                type: string
              observedGeneration:
                description: The generation that this status is about.
                format: int64
                type: integer
              phase:
                description: Phase of the memory.
                enum:
                - Pending
                - Owned
                - Retained
                - Composting
                - Forgotten
                type: string
              problem:
                description: Why the claim is not as specified.
                maxLength: 1024
                nullable: true
                type: string
            required:
            - observedGeneration
            - phase
            type: object
        required:
        - spec
        title: Memory
        type: object
    served: true
    storage: true
    subresources:
      status: {}
