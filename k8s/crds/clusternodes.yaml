# Generated from the types in crates/api: UPDATE_MANIFESTS=1 cargo test -p hatrack-api --test manifests
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: clusternodes.society.zeta.io
spec:
  group: society.zeta.io
  names:
    categories:
    - society
    kind: ClusterNode
    plural: clusternodes
    shortNames:
    - cn
    singular: clusternode
  scope: Cluster
  versions:
  - additionalPrinterColumns:
    - description: Class of the machine
      jsonPath: .spec.class
      name: Class
      type: string
    - description: Whether the machine renews its Lease
      jsonPath: .status.conditions[?(@.type=="Ready")].status
      name: Ready
      type: string
    - description: Usable and present GPUs
      jsonPath: .status.summary.gpus
      name: GPUs
      type: string
    - description: Usable and present phones
      jsonPath: .status.summary.phones
      name: Phones
      type: string
    - description: Usable and present accelerators
      jsonPath: .status.summary.accelerators
      name: Accelerators
      type: string
    - description: Hats that are assigned to the machine
      jsonPath: .status.summary.hats
      name: Hats
      type: string
    - description: Time since the first registration
      jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: >-
          ClusterNode is a machine of the cluster, with its hardware and the hats that
          are assigned to it.
        properties:
          spec:
            description: |-
              Desired state of the machine, owned by people and GitOps. The agent writes it only when it creates the object and when it
              pins `hardwareID`.
            properties:
              class:
                description: >-
                  Class of the machine. It determines the work that the machine is meant for and
                  the NixOS modules that it runs. Immutable while hats are worn.
                enum:
                - control-plane
                - gpu-worker
                - phone-orchestrator
                - pi-ai-hat
                - worker
                type: string
              expects:
                description: >-
                  Number of usable devices that the machine should have. If there are fewer, the
                  condition `AsExpected` is False.
                nullable: true
                properties:
                  accelerators:
                    description: Expected number of usable accelerators.
                    format: int32
                    maximum: 256.0
                    minimum: 0.0
                    nullable: true
                    type: integer
                  gpus:
                    description: Expected number of usable GPUs.
                    format: int32
                    maximum: 256.0
                    minimum: 0.0
                    nullable: true
                    type: integer
                  phones:
                    description: Expected number of usable phones.
                    format: int32
                    maximum: 256.0
                    minimum: 0.0
                    nullable: true
                    type: integer
                type: object
              hardwareID:
                description: |-
                  Hardware id of the machine, pinned at the first registration: the SMBIOS UUID, else the device-tree serial number, else
                  the lowest permanent MAC address. A machine with another hardware id cannot register under this name. Clear the field to
                  let a replacement register.
                maxLength: 64
                nullable: true
                pattern: ^$|^[A-Za-z0-9]([A-Za-z0-9.:_-]*[A-Za-z0-9])?$
                type: string
              profile:
                description: >-
                  Kind of site that a machine runs at. Hats can require it, and it gives no
                  authority.
                enum:
                - cloud-hub
                - community
                - home-business
                - edge
                - leaf
                nullable: true
                type: string
              reserved:
                description: >-
                  Cores and memory that runs do not get, because the system and other pods need
                  them.
                nullable: true
                properties:
                  cpu:
                    description: >-
                      Number of cores, such as `2` or `500m`. Defaults to `500m`. The part that
                      `status.reservedCpuPercent` names is added.
                    minimum: 0.0
                    nullable: true
                    pattern: ^(0|[1-9][0-9]{0,5}m?)$
                    x-kubernetes-int-or-string: true
                  memory:
                    description: Memory, such as `4Gi`. Defaults to `512Mi`.
                    nullable: true
                    pattern: ^[1-9][0-9]{0,5}[MGT]i?$
                    type: string
                type: object
              revoked:
                description: "Revokes the machine: it loses all access, and nobody can get or renew a certificate under this name."
                nullable: true
                type: boolean
              unschedulable:
                description: "Cordons the node: it gets no new hats. Hats that are already worn continue until their terms end, and are not renewed."
                nullable: true
                type: boolean
            required:
            - class
            type: object
            x-kubernetes-validations:
            - message: "spec.hardwareID is pinned: clear it first if another machine shall take this name"
              rule: "!has(self.hardwareID) || self.hardwareID == '' || !has(oldSelf.hardwareID) || oldSelf.hardwareID == '' || self.hardwareID == oldSelf.hardwareID"
          status:
            description: |-
              Observed state of the machine. The operator writes `hats`, `mesh`, `summary.hats` and the conditions `Ready`, `IdentityConflict` and
              `StartsPods`. The agent writes everything else.
            nullable: true
            properties:
              conditions:
                description: |-
                  Conditions by type. The operator writes `Ready`, `IdentityConflict` and `StartsPods`, the agent `DevicesHealthy`, `AsExpected` and
                  `HostHealthy`.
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
                nullable: true
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
              devices:
                description: GPUs, phones and accelerators, sorted by name.
                items:
                  description: >-
                    A device of the machine. A device that is present but cannot be used is listed
                    as `Unusable`.
                  properties:
                    attributes:
                      additionalProperties:
                        description: Value of an attribute, as in DRA's `DeviceAttribute`. Exactly one field is set.
                        maxProperties: 1
                        minProperties: 1
                        properties:
                          bool:
                            description: A boolean.
                            type: boolean
                          int:
                            description: An integer.
                            format: int64
                            type: integer
                          string:
                            description: A string of at most 64 characters.
                            maxLength: 64
                            type: string
                          version:
                            description: A semantic version (semver.org 2.0.0).
                            maxLength: 64
                            type: string
                        type: object
                      description: |-
                        Attributes of the device by name, for selectors. Names without a domain are defined by hatrack, names in
                        `resource.kubernetes.io/` by DRA.
                      maxProperties: 32
                      type: object
                    capacity:
                      additionalProperties:
                        description: Value of a capacity, as in DRA's `DeviceCapacity`.
                        properties:
                          value:
                            description: Quantity of the capacity.
                            x-kubernetes-int-or-string: true
                        required:
                        - value
                        type: object
                      description: Capacities of the device by name, for selectors.
                      maxProperties: 8
                      type: object
                    class:
                      description: Class of the device.
                      enum:
                      - gpu
                      - phone
                      - accelerator
                      type: string
                    health:
                      description: Whether the device can be used, and the reason.
                      properties:
                        message:
                          description: Explanation for people, with what to do. Empty if there is nothing to do.
                          maxLength: 512
                          type: string
                        reason:
                          description: Machine-readable reason for the state, as one word.
                          maxLength: 64
                          minLength: 1
                          pattern: ^[A-Z][A-Za-z0-9]*$
                          type: string
                        state:
                          description: Whether the device can be used.
                          enum:
                          - Ready
                          - Degraded
                          - Unusable
                          type: string
                      required:
                      - reason
                      - state
                      type: object
                    name:
                      description: >-
                        Name of the device on this machine, a DNS label. It stays the same when the
                        device is replugged and when the machine reboots.
                      maxLength: 63
                      minLength: 1
                      pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                      type: string
                    nodes:
                      description: Device nodes in /dev through which the device is used.
                      items:
                        maxLength: 128
                        pattern: ^/dev/
                        type: string
                      maxItems: 16
                      type: array
                  required:
                  - class
                  - health
                  - name
                  type: object
                maxItems: 256
                nullable: true
                type: array
                x-kubernetes-list-type: atomic
              gpuAllocator:
                description: Who gives out the GPUs of a machine.
                enum:
                - hats
                - device-plugin
                nullable: true
                type: string
              hats:
                description: Hats that are assigned to the node. Written by the operator.
                items:
                  description: A hat that is assigned to the node.
                  properties:
                    binding:
                      description: UID of the HatBinding.
                      maxLength: 64
                      minLength: 1
                      type: string
                    cleanPhones:
                      description: True if the hat had `cleanPhones` when it was assigned.
                      nullable: true
                      type: boolean
                    devices:
                      description: Names of the wearer's devices.
                      items:
                        maxLength: 63
                        type: string
                      maxItems: 64
                      type: array
                    expiresAt:
                      description: End of the term. Absent if the term is unlimited.
                      format: date-time
                      nullable: true
                      type: string
                    graceSeconds:
                      description: Seconds without a renewed Lease after which the node stops the hat by itself.
                      format: int64
                      minimum: 1.0
                      nullable: true
                      type: integer
                    name:
                      description: Name of the Hat.
                      maxLength: 63
                      minLength: 1
                      pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                      type: string
                    phase:
                      description: |-
                        Phase of the binding. In `Warmup`, `Active` and `Probation` the node wears the hat. In any other phase the node must stop
                        it, and the entry stays until the agent reports `Stopped`.
                      maxLength: 16
                      type: string
                    resources:
                      description: Cores and memory of the run. They stay taken until the entry is removed.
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
                    run:
                      description: True if the binding has `spec.run`. Only then a container gets its devices.
                      nullable: true
                      type: boolean
                    share:
                      description: >-
                        The part of each of these devices that the wearer has. Absent if it has them
                        alone.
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
                    stoppingSince:
                      description: >-
                        Time at which the node was told to stop the hat. Only written with fair
                        sharing, where no reservation counts on a hat that does not stop.
                      format: date-time
                      nullable: true
                      type: string
                    tunnelKey:
                      description: "`spec.tunnelKey` of the binding, or the key of its run, while the hat has `tunnel`."
                      maxLength: 80
                      nullable: true
                      pattern: ^ssh-ed25519 [A-Za-z0-9+/]{68}$
                      type: string
                    wearer:
                      description: SPIFFE id of the wearer.
                      maxLength: 512
                      minLength: 1
                      type: string
                  required:
                  - binding
                  - name
                  - phase
                  - wearer
                  type: object
                maxItems: 128
                nullable: true
                type: array
                x-kubernetes-list-type: atomic
              identity:
                description: Host name, ids and addresses of the machine.
                nullable: true
                properties:
                  addresses:
                    description: >-
                      IP addresses of the machine, sorted, without loopback, link-local and temporary
                      addresses.
                    items:
                      maxLength: 45
                      type: string
                    maxItems: 32
                    type: array
                  bootID:
                    description: Boot id (`/proc/sys/kernel/random/boot_id`). It changes with each boot.
                    maxLength: 64
                    nullable: true
                    type: string
                  hostname:
                    description: Host name (`/proc/sys/kernel/hostname`).
                    maxLength: 253
                    type: string
                  machineID:
                    description: >-
                      Machine id (`/etc/machine-id`, see machine-id(5)). It changes when the system
                      is reinstalled.
                    maxLength: 64
                    nullable: true
                    type: string
                required:
                - hostname
                type: object
                x-kubernetes-map-type: atomic
              interfaces:
                description: Physical network interfaces, sorted by name.
                items:
                  description: A physical network interface.
                  properties:
                    carrier:
                      description: Whether there is a link. Absent while the interface is down.
                      nullable: true
                      type: boolean
                    mac:
                      description: Permanent MAC address, in lower case with colons.
                      maxLength: 64
                      nullable: true
                      type: string
                    name:
                      description: Kernel name, such as `enp3s0`.
                      maxLength: 15
                      type: string
                    speed:
                      description: >-
                        Speed of the link in Mbit/s. Absent if there is no link or the driver does not
                        report it.
                      format: int64
                      nullable: true
                      type: integer
                  required:
                  - name
                  type: object
                maxItems: 64
                nullable: true
                type: array
                x-kubernetes-list-type: atomic
              lacksDisk:
                description: >-
                  True while less than 15 % of the disk is free on which the results of runs are
                  kept. No further run is placed here then.
                nullable: true
                type: boolean
              mesh:
                description: The last report by radio. Written by the operator.
                nullable: true
                properties:
                  accelerators:
                    description: Usable and present accelerators. Absent if the machine could not tell.
                    nullable: true
                    pattern: ^[0-9]{1,5}/[0-9]{1,5}$
                    type: string
                  findings:
                    description: >-
                      The first findings of `hatrack-keeper check machine`, except those about the
                      connection to the cluster.
                    maxLength: 300
                    nullable: true
                    type: string
                  gpus:
                    description: Usable and present GPUs, such as `1/1`. Absent if the machine could not tell.
                    nullable: true
                    pattern: ^[0-9]{1,5}/[0-9]{1,5}$
                    type: string
                  heardAt:
                    description: When the bridge received the report.
                    format: date-time
                    type: string
                  periodSeconds:
                    description: Time between two reports. The machine counts as silent after three periods.
                    format: int32
                    maximum: 86400.0
                    minimum: 1.0
                    type: integer
                  phones:
                    description: Usable and present phones. Absent if the machine could not tell.
                    nullable: true
                    pattern: ^[0-9]{1,5}/[0-9]{1,5}$
                    type: string
                required:
                - heardAt
                - periodSeconds
                type: object
                x-kubernetes-map-type: atomic
              observedGeneration:
                description: "`metadata.generation` of the latest `spec` that the agent has seen."
                format: int64
                nullable: true
                type: integer
              reservedCpuPercent:
                description: >-
                  Percentage of the threads that other pods take, by the configuration of the
                  machine. It is set aside in addition to `spec.reserved.cpu`.
                format: int32
                maximum: 100.0
                minimum: 0.0
                nullable: true
                type: integer
              runs:
                description: >-
                  True if the machine is a node of Kubernetes with the plugin that gives runs
                  their devices.
                nullable: true
                type: boolean
              storage:
                description: Block devices, sorted by name.
                items:
                  description: A block device.
                  properties:
                    byID:
                      description: Persistent name in `/dev/disk/by-id`, if udev has created one.
                      maxLength: 128
                      nullable: true
                      type: string
                    health:
                      description: Health of the disk. Absent if sysfs does not report it.
                      nullable: true
                      properties:
                        message:
                          description: Explanation for people, with what to do. Empty if there is nothing to do.
                          maxLength: 512
                          type: string
                        reason:
                          description: Machine-readable reason for the state, as one word.
                          maxLength: 64
                          minLength: 1
                          pattern: ^[A-Z][A-Za-z0-9]*$
                          type: string
                        state:
                          description: Whether the device can be used.
                          enum:
                          - Ready
                          - Degraded
                          - Unusable
                          type: string
                      required:
                      - reason
                      - state
                      type: object
                    model:
                      description: Model that the disk reports.
                      maxLength: 64
                      nullable: true
                      type: string
                    name:
                      description: Kernel name, such as `nvme0n1`.
                      maxLength: 64
                      type: string
                    rotational:
                      description: >-
                        Whether the disk is a hard disk with rotating platters. Absent if Linux does
                        not report it.
                      nullable: true
                      type: boolean
                    size:
                      description: Size of the disk.
                      x-kubernetes-int-or-string: true
                  required:
                  - name
                  - size
                  type: object
                maxItems: 128
                nullable: true
                type: array
                x-kubernetes-list-type: atomic
              summary:
                description: Values for the columns of `kubectl get`.
                nullable: true
                properties:
                  accelerators:
                    description: Usable and present accelerators, such as `1/1`.
                    nullable: true
                    pattern: ^[0-9]+/[0-9]+$
                    type: string
                  gpus:
                    description: >-
                      Usable and present GPUs, such as `7/8`. MIG instances are counted instead of
                      the GPU that carries them.
                    nullable: true
                    pattern: ^[0-9]+/[0-9]+$
                    type: string
                  hats:
                    description: >-
                      Names of the hats that are assigned to the node, such as `executor, phone-farm
                      (20)`. Written by the operator.
                    maxLength: 256
                    nullable: true
                    type: string
                  phones:
                    description: Usable and present phones, such as `19/20`.
                    nullable: true
                    pattern: ^[0-9]+/[0-9]+$
                    type: string
                type: object
              system:
                description: Hardware and operating system of the machine.
                nullable: true
                properties:
                  architecture:
                    description: "Architecture as in `uname -m`: `x86_64` or `aarch64`."
                    maxLength: 32
                    type: string
                  board:
                    description: Mainboard of the machine, if the firmware names it.
                    nullable: true
                    properties:
                      addOns:
                        description: Add-on boards with an identification EEPROM, such as Raspberry Pi HATs.
                        items:
                          description: An add-on board.
                          properties:
                            product:
                              description: Product name from the EEPROM.
                              maxLength: 64
                              type: string
                            uuid:
                              description: UUID of the board from the EEPROM.
                              maxLength: 64
                              nullable: true
                              type: string
                            vendor:
                              description: Vendor from the EEPROM.
                              maxLength: 64
                              type: string
                          required:
                          - product
                          - vendor
                          type: object
                        maxItems: 8
                        type: array
                      model:
                        description: Model of the board or of the whole machine.
                        maxLength: 128
                        type: string
                      vendor:
                        description: Vendor of the board or of the whole machine.
                        maxLength: 64
                        nullable: true
                        type: string
                    required:
                    - model
                    type: object
                  cpu:
                    description: Processors of the machine.
                    properties:
                      cores:
                        description: Number of physical cores. Absent if Linux does not report it.
                        format: int32
                        minimum: 1.0
                        nullable: true
                        type: integer
                      model:
                        description: Model name from the processor or the device tree.
                        maxLength: 128
                        nullable: true
                        type: string
                      threads:
                        description: Number of hardware threads.
                        format: int32
                        minimum: 1.0
                        type: integer
                    required:
                    - threads
                    type: object
                  kernelVersion:
                    description: Kernel release (`uname -r`).
                    maxLength: 128
                    type: string
                  memory:
                    description: Memory that is available to Linux (`MemTotal`).
                    nullable: true
                    x-kubernetes-int-or-string: true
                  nixos:
                    description: Version of NixOS. Absent on other systems.
                    nullable: true
                    properties:
                      generation:
                        description: Number of the current system generation.
                        format: int64
                        minimum: 1.0
                        nullable: true
                        type: integer
                      revision:
                        description: Git revision of the configuration, if the flake records it.
                        maxLength: 64
                        nullable: true
                        type: string
                      version:
                        description: Version, such as `26.05.20260819.5880666`.
                        maxLength: 64
                        type: string
                    required:
                    - version
                    type: object
                  osImage:
                    description: Name of the operating system (`PRETTY_NAME` in os-release(5)).
                    maxLength: 128
                    nullable: true
                    type: string
                required:
                - architecture
                - cpu
                - kernelVersion
                type: object
                x-kubernetes-map-type: atomic
              tunnel:
                description: >-
                  Where wearers reach their phones from other computers. Absent if the machine
                  has no tunnel.
                nullable: true
                properties:
                  address:
                    description: Host name or IP address.
                    maxLength: 253
                    pattern: ^[A-Za-z0-9:][-A-Za-z0-9.:]*$
                    type: string
                  hostKey:
                    description: Public host key. Clients accept no other.
                    maxLength: 80
                    pattern: ^ssh-ed25519 [A-Za-z0-9+/]{68}$
                    type: string
                  port:
                    description: TCP port.
                    format: int32
                    maximum: 65535.0
                    minimum: 1.0
                    type: integer
                required:
                - address
                - hostKey
                - port
                type: object
                x-kubernetes-map-type: atomic
              worn:
                description: State of each assigned hat on the machine. Written by the agent.
                items:
                  description: State of an assigned hat on the machine.
                  properties:
                    binding:
                      description: UID of the HatBinding.
                      maxLength: 64
                      minLength: 1
                      type: string
                    message:
                      description: >-
                        Explanation of a problem, for people. It begins with `Degraded:` if devices of
                        the hat are missing or unusable.
                      maxLength: 512
                      type: string
                    since:
                      description: Time of the last change of the state.
                      format: date-time
                      type: string
                    state:
                      description: State of the hat's units.
                      enum:
                      - Starting
                      - Running
                      - Failed
                      - Stopping
                      - Stopped
                      type: string
                  required:
                  - binding
                  - since
                  - state
                  type: object
                maxItems: 128
                nullable: true
                type: array
                x-kubernetes-list-type: atomic
            type: object
        required:
        - spec
        title: ClusterNode
        type: object
        x-kubernetes-validations:
        - message: >-
            the name must be a DNS label of at most 51 characters, so that it fits a
            certificate
          rule: >-
            self.metadata.name.matches('^[a-z0-9]([-a-z0-9]*[a-z0-9])?$') &&
            self.metadata.name.size() <= 51
        - message: "spec.class cannot change while hats are worn: cordon the node and let them end first"
          rule: >-
            self.spec.class == oldSelf.spec.class || !has(oldSelf.status) ||
            !has(oldSelf.status.hats) || oldSelf.status.hats.size() == 0
    selectableFields:
    - jsonPath: .spec.class
    served: true
    storage: true
    subresources:
      status: {}
