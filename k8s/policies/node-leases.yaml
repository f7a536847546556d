# A node can write only its own Lease in society-system. This does not affect the Leases of kubelets in kube-node-lease.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: hatrack-node-leases
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
      - apiGroups: [coordination.k8s.io]
        apiVersions: [v1]
        operations: [CREATE, UPDATE, DELETE]
        resources: [leases]
        scope: "*"
  matchConditions:
    - name: by-a-node
      expression: >-
        request.userInfo.username.startsWith('society:node:') || request.userInfo.groups.exists(group, group == 'society:nodes')
  variables:
    - name: me
      expression: >-
        request.userInfo.username.startsWith('society:node:') ? request.userInfo.username.substring(13) : ''
  validations:
    - expression: request.operation != 'DELETE'
      message: a node may not delete a Lease
      reason: Forbidden
    - expression: request.operation == 'DELETE' || (variables.me != '' && object.metadata.name == variables.me)
      messageExpression: >-
        'the node ' + variables.me + ' may not write the Lease ' + (object == null ? '' : object.metadata.name)
      message: a node may write only its own Lease
      reason: Forbidden
    - expression: request.namespace == 'society-system'
      message: a node may write its Lease only in society-system
      reason: Forbidden
    - expression: >-
        request.operation != 'UPDATE' ||
        object.?spec.?leaseTransitions.orValue(0) == oldObject.?spec.?leaseTransitions.orValue(0)
      message: "a node may not change spec.leaseTransitions: the operator fences nodes with it"
      reason: Forbidden
    - expression: request.operation != 'CREATE' || object.?spec.?leaseTransitions.orValue(0) == 0
      message: spec.leaseTransitions must be 0 in a node's new Lease
      reason: Forbidden
    # The API server accepts times that its clients cannot parse. The agent keeps the acquireTime that it finds.
    - expression: >-
        request.operation == 'DELETE' || !has(object.spec) ||
        ((!has(object.spec.renewTime) || string(object.spec.renewTime).matches('^(19|2[0-9])[0-9]{2}-')) &&
        (!has(object.spec.acquireTime) || string(object.spec.acquireTime).matches('^(19|2[0-9])[0-9]{2}-') ||
        (request.operation == 'UPDATE' && object.spec.?acquireTime == oldObject.?spec.?acquireTime)))
      message: spec.renewTime and spec.acquireTime of a node's Lease must be between the years 1900 and 2999
      reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: hatrack-node-leases
spec:
  policyName: hatrack-node-leases
  validationActions: [Deny]
