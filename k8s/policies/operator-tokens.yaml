# The operator deletes the bootstrap tokens that machines have used. RBAC can only allow that for all Secrets of kube-system.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: hatrack-operator-tokens
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
      - apiGroups: [""]
        apiVersions: [v1]
        operations: [DELETE]
        resources: [secrets]
        scope: "*"
  matchConditions:
    - name: by-the-operator
      expression: >-
        request.userInfo.username in ['society:operator', 'system:serviceaccount:society-system:hatrack-operator']
  validations:
    - expression: oldObject.?type.orValue('') == 'bootstrap.kubernetes.io/token'
      message: the operator may delete no Secrets but bootstrap tokens
      reason: Forbidden
    # The answer to a deletion that has to wait is the whole Secret.
    - expression: >-
        oldObject.metadata.?finalizers.orValue([]).size() == 0 &&
        has(request.options.propagationPolicy) && request.options.propagationPolicy == 'Background'
      message: the operator may only delete a token without finalizers, and in the background
      reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: hatrack-operator-tokens
spec:
  policyName: hatrack-operator-tokens
  validationActions: [Deny]
