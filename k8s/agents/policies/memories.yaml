# The workload controller (../workloads) creates, changes and deletes the PersistentVolumeClaim of a Memory. The author of the Memory needs each
# of these permissions itself. The policy applies without the controller too, because that may be installed later.
#
# The controller tests this policy with a forbidden request, and compares the first message. Do not change it.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: hatrack-memories
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
      - apiGroups: [society.zeta.io]
        apiVersions: [v1alpha1]
        operations: [CREATE, UPDATE, DELETE]
        resources: [memories, memories/status]
        scope: "*"
  variables:
    - name: isStatus
      expression: >-
        request.?subResource.orValue('') == 'status'
    - name: isController
      expression: >-
        request.userInfo.username == 'system:serviceaccount:society-system:hatrack-workloads'
    - name: setsSpec
      expression: >-
        request.operation == 'CREATE' || (request.operation == 'UPDATE' && object.spec != oldObject.spec)
    - name: name
      expression: >-
        request.operation == 'DELETE' ? oldObject.metadata.name : object.metadata.name
    # The garbage collector deletes an object whose owner is gone.
    - name: setsOwners
      expression: >-
        request.operation == 'UPDATE' &&
        dyn(object.metadata).?ownerReferences.orValue([]) != dyn(oldObject.metadata).?ownerReferences.orValue([])
    - name: forgets
      expression: >-
        (variables.setsSpec && object.spec.retention != 'Retain') ||
        ((request.operation == 'DELETE' || variables.setsOwners) && oldObject.spec.retention == 'Delete')
  validations:
    - expression: >-
        variables.isStatus || !variables.isController
      message: "the workload controller may write only statuses"
      reason: Forbidden
    # The status decides when the claim is deleted.
    - expression: >-
        !variables.isStatus || variables.isController
      message: "only the workload controller may write the status of a Memory"
      reason: Forbidden
    - expression: >-
        !variables.setsSpec ||
        authorizer.group('').resource('persistentvolumeclaims').namespace(request.namespace).name(variables.name).check('create').allowed()
      message: "a Memory requires the permission to create its PersistentVolumeClaim"
      reason: Forbidden
    - expression: >-
        !variables.setsSpec ||
        authorizer.group('').resource('persistentvolumeclaims').namespace(request.namespace).name(variables.name).check('patch').allowed()
      message: "a Memory requires the permission to patch its PersistentVolumeClaim"
      reason: Forbidden
    - expression: >-
        !variables.forgets ||
        authorizer.group('').resource('persistentvolumeclaims').namespace(request.namespace).name(variables.name).check('delete').allowed()
      message: "a Memory that is not retained requires the permission to delete its PersistentVolumeClaim"
      reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: hatrack-memories
spec:
  policyName: hatrack-memories
  validationActions: [Deny]
