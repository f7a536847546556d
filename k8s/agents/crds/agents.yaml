# Generated from the types in crates/api: UPDATE_MANIFESTS=1 cargo test -p hatrack-api --test manifests
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: agents.society.zeta.io
spec:
  group: society.zeta.io
  names:
    categories:
    - society
    kind: Agent
    plural: agents
    shortNames:
    - ag
    singular: agent
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - description: Ceiling of its hats
      jsonPath: .spec.umwelt
      name: Umwelt
      type: string
    - description: State of its Deployment
      jsonPath: .status.workload.state
      name: Workload
      type: string
    - description: Last result of its probe
      jsonPath: .status.health.state
      name: Reported
      type: string
    - description: Time since that result
      jsonPath: .status.health.checkedAt
      name: Checked
      type: date
    - description: Time since the creation
      jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: >-
          Agent is an AI agent. It acts as the service account of the same name, and gets
          its authority from hats.
        properties:
          spec:
            description: The ceiling of an agent's authority and, if hatrack starts it, its program.
            properties:
              description:
                description: >-
                  Purpose of the agent. `hatrack` shows it to people and to other agents, and
                  finds agents by it.
                maxLength: 1024
                nullable: true
                type: string
              memory:
                description: Name of a Memory that this agent owns. It is mounted at /memory.
                maxLength: 253
                nullable: true
                pattern: ^[a-z0-9]([-.a-z0-9]*[a-z0-9])?$
                type: string
              probe:
                description: The model to test from within the pod.
                nullable: true
                properties:
                  caConfigMap:
                    description: >-
                      Name of a ConfigMap whose entry `ca.crt` has the CA certificates to trust,
                      instead of the public ones.
                    maxLength: 253
                    nullable: true
                    pattern: ^[a-z0-9]([-.a-z0-9]*[a-z0-9])?$
                    type: string
                  keySecret:
                    description: Name of a Secret whose entry `key` is the API key.
                    maxLength: 253
                    nullable: true
                    pattern: ^[a-z0-9]([-.a-z0-9]*[a-z0-9])?$
                    type: string
                  maxTokens:
                    description: Limit of an answer in tokens, including reasoning. If absent, it is 1024.
                    format: int64
                    maximum: 131072.0
                    minimum: 1.0
                    nullable: true
                    type: integer
                  model:
                    description: Name of the model.
                    maxLength: 256
                    minLength: 1
                    type: string
                  periodSeconds:
                    default: 900
                    description: Seconds between two questions.
                    format: int64
                    maximum: 86400.0
                    minimum: 60.0
                    type: integer
                  proxy:
                    description: >-
                      Address of a proxy for the requests to the model. It has no user name or
                      password.
                    maxLength: 1024
                    nullable: true
                    pattern: ^https?://[^\s/@]+/?$
                    type: string
                  slowSeconds:
                    default: 5
                    description: Seconds after which a right answer is Slow.
                    format: int64
                    maximum: 3600.0
                    minimum: 1.0
                    type: integer
                  timeoutSeconds:
                    default: 60
                    description: Seconds to wait for an answer.
                    format: int64
                    maximum: 3600.0
                    minimum: 1.0
                    type: integer
                  url:
                    description: >-
                      Base address of an OpenAI-compatible API, which usually ends with /v1. It has
                      no user name or password.
                    maxLength: 1024
                    pattern: ^https?://[^\s/@]+(/\S*)?$
                    type: string
                required:
                - model
                - url
                type: object
              template:
                description: >-
                  Pod template of its program, as in a Deployment. If absent, the program runs
                  elsewhere.
                type: object
                x-kubernetes-map-type: atomic
                x-kubernetes-preserve-unknown-fields: true
              umwelt:
                description: >-
                  Name of the Umwelt that limits its hats and signals. If absent, they are
                  unlimited.
                maxLength: 253
                nullable: true
                pattern: ^[a-z0-9]([-.a-z0-9]*[a-z0-9])?$
                type: string
            type: object
            x-kubernetes-validations:
            - message: "spec.memory and spec.probe need spec.template: they are added to its pod"
              rule: has(self.template) || !(has(self.memory) || has(self.probe))
          status:
            description: Observed state of an agent.
            nullable: true
            properties:
              health:
                description: Last report of the probe. Only the agent's service account writes it.
                nullable: true
                properties:
                  checkedAt:
                    description: Time of the result by the probe's clock.
                    format: date-time
                    pattern: >-
                      ^2[0-9]{3}-[0-9]{2}-[0-9]{2}T[0-9]{2}:[0-9]{2}:[0-9]{2}(\.[0-9]{1,9})?(Z|[+-][01][0-9]:[0-5][0-9])$
                    type: string
                  latencyMillis:
                    description: Milliseconds from the question to the result.
                    format: int64
                    maximum: 1000000000.0
                    minimum: 0.0
                    type: integer
                  message:
                    default: ""
                    description: Reason of a state other than Ok.
                    maxLength: 1024
                    type: string
                  periodSeconds:
                    description: Seconds until the next report.
                    format: int64
                    maximum: 86400.0
                    minimum: 1.0
                    type: integer
                  state:
                    description: >-
                      Result of the last questions. Readers show Silent instead if the report is
                      older than two periods.
                    enum:
                    - Ok
                    - Slow
                    - Unresponsive
                    type: string
                required:
                - checkedAt
                - latencyMillis
                - periodSeconds
                - state
                type: object
              workload:
                description: State of the Deployment. Only the workload controller writes it.
                nullable: true
                properties:
                  message:
                    description: Reason of a state other than Running.
                    maxLength: 1024
                    type: string
                  observedGeneration:
                    description: The generation of the Agent that this state is about.
                    format: int64
                    type: integer
                  state:
                    description: State of the Deployment.
                    enum:
                    - Starting
                    - Running
                    - Stopped
                    - Failed
                    type: string
                required:
                - message
                - observedGeneration
                - state
                type: object
            type: object
        required:
        - spec
        title: Agent
        type: object
        x-kubernetes-validations:
        - message: the name must be a DNS label of at most 63 characters
          rule: "!self.metadata.name.contains('.') && self.metadata.name.size() <= 63"
    served: true
    storage: true
    subresources:
      status: {}
