# A node can write only its own ClusterNode, and only the fields that nodes own.
#
# RBAC already restricts each node to its own name (rbac/node.yaml). This policy also restricts the fields, which RBAC cannot do, and it
# applies even if somebody grants a node more in RBAC.
#
# `request.subResource` does not exist for the main resource, so expressions must read it with a default. Otherwise they fail, and the request
# is denied with a message about the expression.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: hatrack-node-objects
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
      - apiGroups: [society.zeta.io]
        apiVersions: [v1alpha1]
        operations: [CREATE, UPDATE, DELETE]
        resources: [clusternodes, clusternodes/status]
        scope: "*"
  matchConditions:
    - name: by-a-node
      expression: >-
        request.userInfo.username.startsWith('society:node:') || request.userInfo.username.startsWith('system:node:') ||
        request.userInfo.groups.exists(group, group == 'society:nodes' || group == 'system:nodes')
  variables:
    - name: me
      expression: >-
        request.userInfo.username.startsWith('society:node:') ? request.userInfo.username.substring(13) : ''
    - name: changesSpec
      expression: request.operation == 'UPDATE' && request.?subResource.orValue('') == ''
    - name: changesStatus
      expression: request.operation == 'UPDATE' && request.?subResource.orValue('') == 'status'
  validations:
    - expression: request.operation != 'DELETE'
      message: a node may not delete a ClusterNode
      reason: Forbidden
    - expression: variables.me != ''
      message: only the identity society:node:<name> may write a ClusterNode, not that of a kubelet
      reason: Forbidden
    - expression: request.operation == 'DELETE' || object.metadata.name == variables.me
      messageExpression: >-
        'the node ' + variables.me + ' may not write the ClusterNode ' + (object == null ? '' : object.metadata.name)
      message: a node may write only its own ClusterNode
      reason: Forbidden
    - expression: >-
        request.operation != 'CREATE' ||
        (object.metadata.?labels.orValue({}).all(key, key == 'society.zeta.io/class' && object.metadata.labels[key] == object.spec.class) &&
        object.metadata.?annotations.orValue({}).size() == 0 &&
        object.metadata.?finalizers.orValue([]).size() == 0 && object.metadata.?ownerReferences.orValue([]).size() == 0)
      message: a node may give its new ClusterNode the label of its class, but no other metadata
      reason: Forbidden
    - expression: >-
        request.operation != 'CREATE' || (!has(object.spec.unschedulable) && !has(object.spec.revoked))
      message: "a node may not set spec.unschedulable or spec.revoked: only people may"
      reason: Forbidden
    - expression: >-
        !variables.changesSpec ||
        (object.spec.class == oldObject.spec.class &&
        object.spec.?profile.orValue('') == oldObject.spec.?profile.orValue('') &&
        object.spec.?unschedulable.orValue(false) == oldObject.spec.?unschedulable.orValue(false) &&
        object.spec.?revoked.orValue(false) == oldObject.spec.?revoked.orValue(false) &&
        has(object.spec.expects) == has(oldObject.spec.expects) &&
        (!has(object.spec.expects) || object.spec.expects == oldObject.spec.expects))
      message: "a node may not change spec: only people may change class, profile, unschedulable, revoked and expects"
      reason: Forbidden
    - expression: >-
        request.operation == 'DELETE' ||
        (request.operation == 'CREATE' ? !has(object.spec.reserved) : object.spec.?reserved == oldObject.spec.?reserved)
      message: "a node may not set spec.reserved: only people may"
      reason: Forbidden
    - expression: >-
        !variables.changesSpec || oldObject.spec.?hardwareID.orValue('') == '' ||
        object.spec.?hardwareID.orValue('') == oldObject.spec.hardwareID
      message: a node may pin spec.hardwareID if it is empty, but may not change or clear it
      reason: Forbidden
    - expression: >-
        !variables.changesSpec ||
        (object.metadata.?labels.orValue({}) == oldObject.metadata.?labels.orValue({}) &&
        object.metadata.?annotations.orValue({}) == oldObject.metadata.?annotations.orValue({}) &&
        object.metadata.?finalizers.orValue([]) == oldObject.metadata.?finalizers.orValue([]) &&
        object.metadata.?ownerReferences.orValue([]) == oldObject.metadata.?ownerReferences.orValue([]))
      message: a node may not change labels, annotations, finalizers or owners
      reason: Forbidden
    - expression: >-
        !variables.changesStatus || object.?status.?hats.orValue([]) == oldObject.?status.?hats.orValue([])
      message: a node may not change its own hats (status.hats)
      reason: Forbidden
    - expression: >-
        !variables.changesStatus ||
        object.?status.?summary.?hats.orValue('') == oldObject.?status.?summary.?hats.orValue('')
      message: a node may not write status.summary.hats
      reason: Forbidden
    - expression: >-
        !variables.changesStatus || object.?status.?mesh == oldObject.?status.?mesh
      message: a node may not write status.mesh
      reason: Forbidden
    - expression: >-
        !variables.changesStatus ||
        object.?status.?conditions.orValue([]).filter(c, c.type in ['Ready', 'IdentityConflict', 'StartsPods']) ==
        oldObject.?status.?conditions.orValue([]).filter(c, c.type in ['Ready', 'IdentityConflict', 'StartsPods'])
      message: a node may not write the conditions Ready, IdentityConflict and StartsPods
      reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: hatrack-node-objects
spec:
  policyName: hatrack-node-objects
  validationActions: [Deny]
