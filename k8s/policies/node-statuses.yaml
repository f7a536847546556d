# Only the operator can write some fields of a ClusterNode's status: its hats, its report by radio, and whether it is Ready. This policy applies to
# everybody except nodes, which node-objects.yaml restricts. With separate policies, a denied request has only one message.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: hatrack-node-statuses
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
      - apiGroups: [society.zeta.io]
        apiVersions: [v1alpha1]
        operations: [UPDATE]
        resources: [clusternodes/status]
        scope: "*"
  matchConditions:
    - name: not-by-the-operator
      expression: >-
        !(request.userInfo.username in ['society:operator', 'system:serviceaccount:society-system:hatrack-operator'])
    - name: not-by-a-node
      expression: >-
        !(request.userInfo.username.startsWith('society:node:') || request.userInfo.username.startsWith('system:node:') ||
        request.userInfo.groups.exists(group, group == 'society:nodes' || group == 'system:nodes'))
  validations:
    - expression: object.?status.?hats.orValue([]) == oldObject.?status.?hats.orValue([])
      message: only the operator may change the hats of a node (status.hats)
      reason: Forbidden
    - expression: object.?status.?summary.?hats.orValue('') == oldObject.?status.?summary.?hats.orValue('')
      message: only the operator may write status.summary.hats
      reason: Forbidden
    - expression: object.?status.?mesh == oldObject.?status.?mesh
      message: only the operator may write status.mesh
      reason: Forbidden
    - expression: >-
        object.?status.?conditions.orValue([]).filter(c, c.type in ['Ready', 'IdentityConflict', 'StartsPods']) ==
        oldObject.?status.?conditions.orValue([]).filter(c, c.type in ['Ready', 'IdentityConflict', 'StartsPods'])
      message: only the operator may write the conditions Ready, IdentityConflict and StartsPods
      reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: hatrack-node-statuses
spec:
  policyName: hatrack-node-statuses
  validationActions: [Deny]
