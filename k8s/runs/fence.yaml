# The fence of the controller of runs. RBAC keeps its other writes within its two namespaces, but cannot tell a run from another binding.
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
        operations: [UPDATE, DELETE]
        resources: [hatbindings]
        scope: "*"
  matchConditions:
    - name: by-the-controller
      expression: request.userInfo.username == 'system:serviceaccount:society-system:hatrack-runs'
  variables:
    - name: before
      expression: "oldObject.metadata.?annotations.orValue({})"
    - name: after
      expression: "object.metadata.?annotations.orValue({})"
    - name: addsOnlyTheKey
      expression: >-
        variables.after.all(name, name == 'society.zeta.io/tunnel-key' || name in variables.before) &&
        variables.before.all(name, name == 'society.zeta.io/tunnel-key' || (name in variables.after && variables.after[name] == variables.before[name]))
  validations:
    - expression: oldObject.spec.?run.hasValue()
      message: "the controller of runs may delete only bindings with spec.run"
      reason: Forbidden
    - expression: >-
        request.operation == 'DELETE' ||
        ((oldObject.spec.?run.?batch.hasValue() || variables.addsOnlyTheKey) && object.spec == oldObject.spec &&
        object.metadata.?labels.orValue({}) == oldObject.metadata.?labels.orValue({}) &&
        object.metadata.?finalizers.orValue([]) == oldObject.metadata.?finalizers.orValue([]) &&
        object.metadata.?ownerReferences.orValue([]) == oldObject.metadata.?ownerReferences.orValue([]))
      message: "the controller of runs may only annotate the binding of a submitted run, and give any run the key of its tunnel"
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
# Wearers may patch each other's bindings, for the heartbeat. The annotation lets a submitted run start.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: hatrack-run-turns
  annotations:
    argocd.argoproj.io/sync-wave: "2"
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
      - apiGroups: [society.zeta.io]
        apiVersions: [v1alpha1]
        operations: [UPDATE]
        resources: [hatbindings]
        scope: "*"
  validations:
    - expression: >-
        object.metadata.?annotations[?'society.zeta.io/ready'] == oldObject.metadata.?annotations[?'society.zeta.io/ready'] ||
        request.userInfo.username == 'system:serviceaccount:society-system:hatrack-runs'
      message: only the controller of runs says when it is the turn of a submitted run
      reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: hatrack-run-turns
  annotations:
    argocd.argoproj.io/sync-wave: "2"
spec:
  policyName: hatrack-run-turns
  validationActions: [Deny]
---
# The plugin finds the user of a claim by the pod's label and the container's name, and stops no other. A runtime class can bring devices of
# its own. The store's volume has the files of all wearers.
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
  variables:
    - name: stores
      expression: >-
        object.spec.?volumes.orValue([]).filter(volume,
        volume.?persistentVolumeClaim.?claimName.orValue('') == 'hatrack-store').map(volume, volume.name)
    - name: wearer
      expression: "'wearers/' + object.metadata.?labels[?'society.zeta.io/owner'].orValue('none')"
    - name: run
      expression: "variables.wearer + '/runs/' + object.metadata.?labels[?'society.zeta.io/record'].orValue('none')"
    - name: hat
      expression: "'hats/' + object.metadata.?labels[?'society.zeta.io/hat'].orValue('none')"
  validations:
    - expression: >-
        (object.spec.containers + object.spec.?initContainers.orValue([])).all(container,
        container.?volumeMounts.orValue([]).all(mount, !(mount.name in variables.stores) ||
        mount.?subPath.orValue('') in [variables.run + '/root/work', variables.run + '/out', variables.wearer + '/cache', variables.hat + '/cache'] ||
        (mount.?subPath.orValue('') == variables.run + '/control' && (container.name == 'files' || mount.?readOnly.orValue(false))) ||
        (mount.?subPath.orValue('') in ['bin', variables.wearer + '/notices'] && mount.?readOnly.orValue(false))))
      message: a pod may mount only the folders of its own run from the store
      reason: Forbidden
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
---
# The container `files` runs as root. An administrator, who could create any pod here, may enter it.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: hatrack-run-exec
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
        operations: [CONNECT]
        resources: [pods/exec]
        scope: "*"
  validations:
    - expression: >-
        object.?container.orValue('') in ['', 'command'] ||
        authorizer.group('').resource('pods').namespace('society-runs').check('create').allowed()
      message: a wearer may start commands only in the container `command`
      reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: hatrack-run-exec
  annotations:
    argocd.argoproj.io/sync-wave: "2"
spec:
  policyName: hatrack-run-exec
  validationActions: [Deny]
---
# RBAC lets each wearer delete any record. The one whose it is can read the key of the same name.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: hatrack-run-records
  annotations:
    argocd.argoproj.io/sync-wave: "2"
spec:
  failurePolicy: Fail
  matchConstraints:
    namespaceSelector:
      matchLabels:
        kubernetes.io/metadata.name: society-store
    resourceRules:
      - apiGroups: [""]
        apiVersions: [v1]
        operations: [DELETE]
        resources: [configmaps]
        scope: "*"
  validations:
    - expression: >-
        authorizer.group('').resource('secrets').namespace('society-runs')
        .name('wearer-' + oldObject.metadata.?labels[?'society.zeta.io/owner'].orValue('')).check('get').allowed()
      message: only its wearer may remove a run
      reason: Forbidden
    # The store finds the limits of a run in its record.
    - expression: >-
        oldObject.?data.?record.orValue('"endedAt":').contains('"endedAt":') ||
        authorizer.group('').resource('secrets').namespace('society-runs').check('get').allowed()
      message: a run can be removed only when it has ended
      reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: hatrack-run-records
  annotations:
    argocd.argoproj.io/sync-wave: "2"
spec:
  policyName: hatrack-run-records
  validationActions: [Deny]
