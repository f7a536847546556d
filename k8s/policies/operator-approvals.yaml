# The operator approves the certificates of machines. RBAC can only grant the right to approve for a whole signer, and this signer issues the
# certificates of all clients of the API server. This policy therefore allows only requests from machines, and only for what machines need.
#
# CEL cannot read the requested subject, which is encoded in the request. Only the operator checks it (docs/enrollment.md). An attacker who has
# the credentials of both the operator and a machine can therefore get any identity from this signer.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: hatrack-operator-approvals
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
      - apiGroups: [certificates.k8s.io]
        apiVersions: [v1]
        operations: [CREATE, UPDATE, DELETE]
        resources: [certificatesigningrequests, certificatesigningrequests/approval, certificatesigningrequests/status]
        scope: "*"
  matchConditions:
    - name: by-the-operator
      expression: >-
        request.userInfo.username in ['society:operator', 'system:serviceaccount:society-system:hatrack-operator']
  variables:
    - name: decides
      expression: "request.operation == 'UPDATE' && request.?subResource.orValue('') == 'approval'"
    - name: approves
      expression: >-
        variables.decides && object.?status.?conditions.orValue([]).exists(c, c.type == 'Approved') &&
        !oldObject.?status.?conditions.orValue([]).exists(c, c.type == 'Approved')
    - name: asker
      expression: "variables.decides ? object.spec.?username.orValue('') : ''"
    - name: groups
      expression: "variables.decides ? object.spec.?groups.orValue([]) : []"
    - name: isOfAMachine
      expression: >-
        (variables.asker.startsWith('system:bootstrap:') && 'system:bootstrappers:society' in variables.groups &&
        variables.groups.exists_one(g, g.startsWith('system:bootstrappers:society:')) &&
        variables.groups.exists_one(g, g.startsWith('system:bootstrappers:society-class:'))) ||
        variables.asker.matches('^system:serviceaccount:society-enrollment:([^.]+[.]){3}[0-9]+$') ||
        (variables.asker.startsWith('system:node:') && 'system:nodes' in variables.groups) ||
        (variables.asker.startsWith('society:node:') && 'society:nodes' in variables.groups)
  validations:
    - expression: variables.decides
      message: the operator may only approve or deny certificate requests, not create, change, sign or delete them
      reason: Forbidden
    - expression: "!variables.decides || object.spec.signerName == 'kubernetes.io/kube-apiserver-client'"
      message: the operator may only decide requests for the signer kubernetes.io/kube-apiserver-client
      reason: Forbidden
    - expression: "!variables.approves || variables.isOfAMachine"
      messageExpression: "'the operator may only approve requests from machines, not from ' + variables.asker"
      message: the operator may only approve requests from machines
      reason: Forbidden
    - expression: "!variables.approves || object.spec.?usages.orValue([]) == ['client auth']"
      message: the operator may only approve certificates whose usage is client auth and nothing else
      reason: Forbidden
    - expression: "!variables.approves || object.spec.?expirationSeconds.orValue(0) > 0"
      message: the operator may only approve requests that set spec.expirationSeconds
      reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: hatrack-operator-approvals
spec:
  policyName: hatrack-operator-approvals
  validationActions: [Deny]
