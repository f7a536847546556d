# Every wearer of a hat can read the Secrets and the data sets that its `run` lists. Listing one therefore takes the right to create pods in
# society-runs, with which the author could mount it anyway. Other changes of such a hat do not.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: hatrack-run-inputs
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
      - apiGroups: [society.zeta.io]
        apiVersions: [v1alpha1]
        operations: [CREATE, UPDATE]
        resources: [hats]
        scope: "*"
  validations:
    - expression: >-
        (object.spec.?run.?secrets.orValue([]).all(name, oldObject != null && name in oldObject.spec.?run.?secrets.orValue([])) &&
        object.spec.?run.?imagePullSecrets.orValue([]).all(name, oldObject != null && name in oldObject.spec.?run.?imagePullSecrets.orValue([])) &&
        object.spec.?run.?datasets.orValue([]).all(dataset, oldObject != null && dataset in oldObject.spec.?run.?datasets.orValue([]))) ||
        authorizer.group('').resource('pods').namespace('society-runs').check('create').allowed()
      message: only somebody who may create pods in society-runs may add to run.secrets, run.imagePullSecrets or run.datasets
      reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: hatrack-run-inputs
spec:
  policyName: hatrack-run-inputs
  validationActions: [Deny]
