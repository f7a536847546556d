# The fence of the controller of builds. RBAC keeps its other writes within society-builds, but cannot tell a build from another binding.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: hatrack-builds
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
      expression: request.userInfo.username == 'system:serviceaccount:society-system:hatrack-builds'
  validations:
    - expression: oldObject.spec.?run.?build.hasValue()
      message: "the controller of builds may delete only bindings with spec.run.build"
      reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: hatrack-builds
  annotations:
    argocd.argoproj.io/sync-wave: "2"
spec:
  policyName: hatrack-builds
  validationActions: [Deny]
---
# A runner is privileged, which must never reach the machine. An API server without user namespaces drops `hostUsers`, and the pod is refused.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: hatrack-build-pods
  annotations:
    argocd.argoproj.io/sync-wave: "2"
spec:
  failurePolicy: Fail
  matchConstraints:
    namespaceSelector:
      matchLabels:
        kubernetes.io/metadata.name: society-builds
    resourceRules:
      - apiGroups: [""]
        apiVersions: [v1]
        operations: [CREATE]
        resources: [pods]
        scope: "*"
  validations:
    - expression: "!object.spec.?hostUsers.orValue(true)"
      message: "a pod in society-builds needs its own user namespace: hostUsers must be false"
      reason: Forbidden
    - expression: >-
        !object.spec.?hostNetwork.orValue(false) && !object.spec.?hostPID.orValue(false) && !object.spec.?hostIPC.orValue(false) &&
        (object.spec.containers + object.spec.?initContainers.orValue([])).all(container,
        container.?ports.orValue([]).all(port, port.?hostPort.orValue(0) == 0))
      message: a pod in society-builds has no namespace and no port of its host
      reason: Forbidden
    - expression: object.spec.?volumes.orValue([]).all(volume, has(volume.emptyDir) || has(volume.projected))
      message: a pod in society-builds has only volumes of the types emptyDir and projected
      reason: Forbidden
    - expression: "!has(object.spec.runtimeClassName) && !has(object.spec.resourceClaims)"
      message: a pod in society-builds has no runtime class and no claim
      reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: hatrack-build-pods
  annotations:
    argocd.argoproj.io/sync-wave: "2"
spec:
  policyName: hatrack-build-pods
  validationActions: [Deny]
