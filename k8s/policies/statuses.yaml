# Only the operator can write the status of a Hat, a HatBinding and the HatPolicy, because writing it would grant hats.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: hatrack-statuses
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
      - apiGroups: [society.zeta.io]
        apiVersions: [v1alpha1]
        operations: [UPDATE]
        resources: [hats/status, hatbindings/status, hatpolicies/status]
        scope: "*"
  # As a condition, because the API server also computes the message of a validation that passes.
  matchConditions:
    - name: not-by-the-operator
      expression: >-
        !(request.userInfo.username in ['society:operator', 'system:serviceaccount:society-system:hatrack-operator'])
  validations:
    - expression: "false"
      messageExpression: >-
        request.userInfo.username + ' may not write the status of ' + request.resource.resource + ': only the operator may'
      message: only the operator may write the status of a Hat, a HatBinding or the HatPolicy
      reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: hatrack-statuses
spec:
  policyName: hatrack-statuses
  validationActions: [Deny]
