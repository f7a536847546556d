given:
  - {kind: HatPolicy, metadata: {name: default}, spec: {}}
  - {kind: Hat, metadata: {name: train}, spec: {requirements: &gpu {devices: [{name: gpu, class: gpu}]}}}
  - {kind: Hat, metadata: {name: watch}, spec: {}}
  - {kind: HatBinding, metadata: {namespace: a, name: b1}, spec: {hat: train, wearer: {spiffeID: spiffe://x/ann}}}
  - {kind: HatBinding, metadata: {namespace: a, name: b2}, spec: {hat: train, wearer: {spiffeID: spiffe://x/ann}}}
  - {kind: HatBinding, metadata: {namespace: a, name: b3}, spec: {hat: train, wearer: {spiffeID: spiffe://x/ann}}}
  - {kind: HatSwap, metadata: {namespace: society-system, name: taken}, spec: {hat: train, wearer: {spiffeID: spiffe://x/ann}, event: SwapOff, occurredAt: now-10s}}
cases:
  - name: a hat that only gives devices has no default limit and no default cooldown
    review: &ask {kind: HatBinding, metadata: {namespace: a, name: new, creationTimestamp: now}, spec: {hat: train, wearer: {spiffeID: spiffe://x/ann}}}
  - name: its bindings do not count against other hats
    review: {kind: HatBinding, metadata: {namespace: a, name: new, creationTimestamp: now}, spec: {hat: watch, wearer: {spiffeID: spiffe://x/ann}}}
  - name: the operator has made fair sharing the default
    objects:
      - {kind: HatPolicy, metadata: {name: default}, spec: {}, status: {sharingByDefault: Fair}}
    review: *ask
  - name: an existing cluster keeps its limits
    objects:
      - {kind: HatPolicy, metadata: {name: default}, spec: {}, status: {activeHats: 0}}
    review: *ask
    denied: [cooldown, max-bindings]
    held: max-bindings
  - name: an existing cluster is switched to fair sharing
    objects:
      - {kind: HatPolicy, metadata: {name: default}, spec: {sharing: Fair}, status: {activeHats: 0}}
    review: *ask
  - name: written limits apply
    objects:
      - {kind: HatPolicy, metadata: {name: default}, spec: {throttles: {maxBindingsPerWearer: 3, cooldownSeconds: 300}}}
    review: *ask
    denied: [cooldown, max-bindings]
    held: max-bindings
  - name: a hat with authority keeps its limits
    objects:
      - {kind: Hat, metadata: {name: train}, spec: {requirements: *gpu, authority: {rules: [{verbs: [get], resources: [pods]}]}}}
    review: *ask
    denied: [cooldown, max-bindings]
    held: max-bindings
