# The operator gives the key in this annotation to the machine with the phones of a run. Wearers may patch each other's bindings, and the
# co-signers of a run have signed only its command.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: hatrack-run-keys
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
      - apiGroups: [society.zeta.io]
        apiVersions: [v1alpha1]
        operations: [CREATE, UPDATE]
        resources: [hatbindings]
        scope: "*"
  validations:
    - expression: >-
        object.metadata.?annotations[?'society.zeta.io/tunnel-key'].orValue('') ==
        (oldObject == null ? '' : oldObject.metadata.?annotations[?'society.zeta.io/tunnel-key'].orValue('')) ||
        request.userInfo.username == 'system:serviceaccount:society-system:hatrack-runs'
      message: only the controller of runs gives a run the key of its tunnel
      reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: hatrack-run-keys
spec:
  policyName: hatrack-run-keys
  validationActions: [Deny]
