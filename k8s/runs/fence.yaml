# The fence of the controller of runs. RBAC keeps its other writes within society-runs, but cannot tell a run from another binding.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: hatrack-runs
  annotations:
    argocd.argoproj.io/sync-wave: "2"
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
      - apiGroups: [society.zeta.io]
        apiVersions: [v1alpha1]
        operations: [DELETE]
        resources: [hatbindings]
        scope: "*"
  matchConditions:
    - name: by-the-controller
      expression: request.userInfo.username == 'system:serviceaccount:society-system:hatrack-runs'
  validations:
    - expression: oldObject.spec.?run.hasValue()
      message: "the controller of runs may delete only bindings with spec.run"
      reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: hatrack-runs
  annotations:
    argocd.argoproj.io/sync-wave: "2"
spec:
  policyName: hatrack-runs
  validationActions: [Deny]
