# The workload controller (../workloads) creates, changes and deletes the Deployment of an Agent. The author of the Agent needs each of these
# permissions itself. The policy applies without the controller too, because that may be installed later.
#
# The controller tests this policy with a forbidden request, and compares the first message. Do not change it.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: hatrack-agents
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
      - apiGroups: [society.zeta.io]
        apiVersions: [v1alpha1]
        operations: [CREATE, UPDATE, DELETE]
        resources: [agents, agents/status]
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
    - name: isItself
      expression: >-
        request.userInfo.username == 'system:serviceaccount:' + request.namespace + ':' + variables.name
    - name: runs
      expression: >-
        request.operation != 'DELETE' && has(object.spec.template)
    - name: ran
      expression: >-
        request.operation != 'CREATE' && has(oldObject.spec.template)
  validations:
    - expression: >-
        variables.isStatus || !variables.isController
      message: "the workload controller may write only statuses"
      reason: Forbidden
    # It could leave its Umwelt.
    - expression: >-
        variables.isStatus || !variables.isItself
      message: "an agent may not write or delete its own Agent"
      reason: Forbidden
    - expression: >-
        !variables.isStatus || variables.isItself || object.?status.?health == oldObject.?status.?health
      message: "only the agent's service account may write status.health"
      reason: Forbidden
    - expression: >-
        !variables.isStatus || variables.isController || object.?status.?workload == oldObject.?status.?workload
      message: "only the workload controller may write status.workload"
      reason: Forbidden
    - expression: >-
        !variables.setsSpec || !variables.runs ||
        authorizer.group('apps').resource('deployments').namespace(request.namespace).name(variables.name).check('create').allowed()
      message: "an Agent with a template requires the permission to create its Deployment"
      reason: Forbidden
    - expression: >-
        !variables.setsSpec || !variables.runs ||
        authorizer.group('apps').resource('deployments').namespace(request.namespace).name(variables.name).check('patch').allowed()
      message: "an Agent with a template requires the permission to patch its Deployment"
      reason: Forbidden
    - expression: >-
        !variables.ran || (variables.runs && !variables.setsOwners) ||
        authorizer.group('apps').resource('deployments').namespace(request.namespace).name(variables.name).check('delete').allowed()
      message: "removing an Agent or its template requires the permission to delete its Deployment"
      reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: hatrack-agents
spec:
  policyName: hatrack-agents
  validationActions: [Deny]
