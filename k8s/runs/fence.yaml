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
---
# The plugin finds the user of a claim by the pod's label and the container's name, and stops no other. A runtime class can bring devices of
# its own.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: hatrack-run-pods
  annotations:
    argocd.argoproj.io/sync-wave: "2"
spec:
  failurePolicy: Fail
  matchConstraints:
    namespaceSelector:
      matchLabels:
        kubernetes.io/metadata.name: society-runs
    resourceRules:
      - apiGroups: [""]
        apiVersions: [v1]
        operations: [CREATE]
        resources: [pods]
        scope: "*"
  validations:
    - expression: "!has(object.spec.runtimeClassName)"
      message: a pod in society-runs has no runtime class
      reason: Forbidden
    - expression: >-
        !has(object.spec.resourceClaims) || (object.spec.restartPolicy == 'Never' &&
        object.spec.resourceClaims.all(claim,
        claim.?resourceClaimName.orValue('') == 'run-' + object.metadata.?labels[?'society.zeta.io/run'].orValue('')) &&
        (object.spec.containers + object.spec.?initContainers.orValue([])).all(container,
        container.name == 'command' || !container.?resources.?claims.hasValue()))
      message: only the container `command` of a run may use its claim, and only once
      reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: hatrack-run-pods
  annotations:
    argocd.argoproj.io/sync-wave: "2"
spec:
  policyName: hatrack-run-pods
  validationActions: [Deny]
