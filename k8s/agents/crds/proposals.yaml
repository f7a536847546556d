# Generated from the types in crates/api: UPDATE_MANIFESTS=1 cargo test -p hatrack-api --test manifests
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: proposals.society.zeta.io
spec:
  group: society.zeta.io
  names:
    categories:
    - society
    kind: Proposal
    plural: proposals
    shortNames:
    - prop
    singular: proposal
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - description: Kind of the change
      jsonPath: .spec.action
      name: Action
      type: string
    - description: Resource of the target
      jsonPath: .spec.target.resource
      name: Resource
      type: string
    - description: Name of the target
      jsonPath: .spec.target.name
      name: Target
      type: string
    - description: State of the proposal
      jsonPath: .status.phase
      name: Phase
      type: string
    - description: Risk in percent
      jsonPath: .status.risk
      name: Risk
      type: integer
    - description: Time since the creation
      jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    - description: Reason of the phase
      jsonPath: .status.message
      name: Why
      priority: 1
      type: string
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: Proposal is a change to one object. Its risk decides who has to approve it.
        properties:
          spec:
            description: The change and its reviews. Only `reviews` can change.
            properties:
              action:
                description: Kind of the change.
                enum:
                - Patch
                - Delete
                type: string
                x-kubernetes-validations:
                - message: only spec.reviews of a proposal can change
                  rule: self == oldSelf
              autoMerge:
                default: false
                description: >-
                  Whether a low risk needs no review. This requires the verb `propose` on the
                  target.
                type: boolean
                x-kubernetes-validations:
                - message: only spec.reviews of a proposal can change
                  rule: self == oldSelf
              patch:
                default: ""
                description: A JSON merge patch (RFC 7386), as text.
                maxLength: 16384
                type: string
                x-kubernetes-validations:
                - message: only spec.reviews of a proposal can change
                  rule: self == oldSelf
              proposer:
                description: "The author: its SPIFFE id or, for a service account of this namespace, its name."
                maxLength: 512
                pattern: ^(spiffe://[a-z0-9._-]+(/[A-Za-z0-9._-]+)+|[a-z0-9]([-.a-z0-9]*[a-z0-9])?)$
                type: string
                x-kubernetes-validations:
                - message: only spec.reviews of a proposal can change
                  rule: self == oldSelf
              rationale:
                default: ""
                description: Reason for the change, which reviewers see.
                maxLength: 1024
                type: string
                x-kubernetes-validations:
                - message: only spec.reviews of a proposal can change
                  rule: self == oldSelf
              reviews:
                description: Reviews. Append-only. Each reviewer adds its own entry.
                items:
                  description: A review of a proposal.
                  properties:
                    by:
                      description: SPIFFE id of the reviewer.
                      maxLength: 512
                      minLength: 12
                      pattern: ^spiffe://[a-z0-9._-]+(/[A-Za-z0-9._-]+)+$
                      type: string
                    decision:
                      description: The reviewer's decision.
                      enum:
                      - Approve
                      - Reject
                      type: string
                    reason:
                      description: Reason, which the proposer sees.
                      maxLength: 512
                      nullable: true
                      type: string
                  required:
                  - by
                  - decision
                  type: object
                  x-kubernetes-validations:
                  - message: a review is immutable
                    rule: self == oldSelf
                maxItems: 32
                type: array
                x-kubernetes-list-map-keys:
                - by
                x-kubernetes-list-type: map
              target:
                description: The object to change.
                properties:
                  apiVersion:
                    description: API group and version, such as apps/v1.
                    maxLength: 317
                    pattern: ^([a-z0-9][-.a-z0-9]*/)?v[a-z0-9]+$
                    type: string
                  name:
                    description: Name of the object.
                    maxLength: 253
                    pattern: ^[a-z0-9]([-.a-z0-9]*[a-z0-9])?$
                    type: string
                  namespace:
                    description: The namespace of the proposal. Absent for an object that has none.
                    maxLength: 63
                    nullable: true
                    pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                    type: string
                  resource:
                    description: Plural name of the resource, such as deployments.
                    maxLength: 63
                    pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                    type: string
                  uid:
                    description: UID of the object. Another object of the same name is not changed.
                    maxLength: 64
                    minLength: 1
                    nullable: true
                    type: string
                required:
                - apiVersion
                - name
                - resource
                type: object
                x-kubernetes-validations:
                - message: only spec.reviews of a proposal can change
                  rule: self == oldSelf
              ttlSeconds:
                default: 86400
                description: >-
                  Seconds from the creation after which the change is no longer approved or
                  applied.
                format: int64
                maximum: 2592000.0
                minimum: 1.0
                type: integer
                x-kubernetes-validations:
                - message: only spec.reviews of a proposal can change
                  rule: self == oldSelf
            required:
            - action
            - proposer
            - target
            type: object
            x-kubernetes-validations:
            - message: "spec.reviews is append-only: a review cannot be taken back"
              rule: "!has(oldSelf.reviews) || (has(self.reviews) && oldSelf.reviews.all(o, self.reviews.exists(n, n.by == o.by)))"
            - message: the action Patch needs spec.patch, and Delete has none
              rule: (self.action == 'Patch') == (self.patch != '')
            - message: the action Delete needs spec.target.uid
              rule: self.action != 'Delete' || has(self.target.uid)
          status:
            description: >-
              State of a proposal. An applier writes `result`, and the operator everything
              else.
            nullable: true
            properties:
              approvedAt:
                description: Time of the approval.
                format: date-time
                nullable: true
                type: string
              counted:
                description: >-
                  Whether the approval still adds to the risk of other proposals. The proposal
                  cannot be deleted meanwhile.
                type: boolean
              message:
                description: Reason of the phase.
                maxLength: 1024
                type: string
              observedGeneration:
                description: The generation that this status is about.
                format: int64
                type: integer
              phase:
                description: Phase of the proposal.
                enum:
                - Pending
                - Approved
                - Applied
                - Failed
                - Rejected
                - Expired
                type: string
              result:
                description: Report of the applier.
                nullable: true
                properties:
                  applied:
                    description: Whether the change was made.
                    type: boolean
                  by:
                    description: User name of the applier.
                    maxLength: 512
                    type: string
                  message:
                    description: Effect on the target, or the reason of the failure.
                    maxLength: 1024
                    type: string
                required:
                - applied
                - by
                - message
                type: object
              risk:
                description: Risk in percent. It can rise while the proposal waits, and never falls.
                format: int64
                maximum: 100.0
                minimum: 0.0
                type: integer
            required:
            - counted
            - message
            - observedGeneration
            - phase
            - risk
            type: object
        required:
        - spec
        title: Proposal
        type: object
    selectableFields:
    - jsonPath: .status.phase
    served: true
    storage: true
    subresources:
      status: {}
