# Who may propose, review and report a change. The operator trusts the names in a proposal only because of this policy.
#
# Operator and appliers test it with a forbidden request, and compare the words "may propose only in its own name". Do not change them. It is a
# single policy, so that one test covers all of it.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: hatrack-proposals
spec:
  failurePolicy: Fail
  paramKind:
    apiVersion: society.zeta.io/v1alpha1
    kind: HatPolicy
  matchConstraints:
    resourceRules:
      - apiGroups: [society.zeta.io]
        apiVersions: [v1alpha1]
        operations: [CREATE, UPDATE, DELETE]
        resources: [proposals, proposals/status]
        scope: "*"
  variables:
    - name: user
      expression: request.userInfo.username.split(':')
    # The SPIFFE id of a service account follows from its name, that of a person is in the HatPolicy. All others have none.
    - name: caller
      expression: >-
        variables.user.size() == 4 && variables.user[0] == 'system' && variables.user[1] == 'serviceaccount' ?
        'spiffe://' + params.spec.?trustDomain.orValue('cluster.local') + '/ns/' + variables.user[2] + '/sa/' + variables.user[3] :
        params.spec.?identities.orValue([]).filter(i, i.user == request.userInfo.username).map(i, i.spiffeID).join('')
    - name: isStatus
      expression: >-
        request.?subResource.orValue('') == 'status'
    - name: isOperator
      expression: >-
        request.userInfo.username in ['society:operator', 'system:serviceaccount:society-system:hatrack-operator']
    - name: isNew
      expression: >-
        request.operation == 'CREATE'
    - name: isProposer
      expression: >-
        object.spec.proposer == variables.caller ||
        request.userInfo.username == 'system:serviceaccount:' + request.namespace + ':' + object.spec.proposer
    - name: target
      expression: >-
        dyn(object.spec.target)
    - name: group
      expression: >-
        variables.target.apiVersion.contains('/') ? variables.target.apiVersion.split('/')[0] : ''
    - name: scope
      expression: >-
        'namespace' in variables.target ? variables.target['namespace'] : ''
    - name: before
      expression: >-
        request.operation == 'UPDATE' ? oldObject.spec.?reviews.orValue([]).map(r, r.by) : []
    # The schema prevents changes and removals of reviews.
    - name: reviewers
      expression: >-
        request.operation == 'DELETE' ? [] : object.spec.?reviews.orValue([]).map(r, r.by).filter(by, !(by in variables.before))
    - name: reports
      expression: >-
        variables.isStatus && object.?status.?result != oldObject.?status.?result
  validations:
    - expression: >-
        !variables.isNew || (variables.isProposer && !variables.isOperator)
      message: "a caller may propose only in its own name: spec.proposer must be its SPIFFE id, or the name of its service account"
      reason: Forbidden
    - expression: >-
        !variables.isNew || variables.scope == '' || variables.scope == request.namespace
      message: "the target must be in the namespace of the proposal, or have none"
      reason: Forbidden
    - expression: >-
        !variables.isNew || variables.group != '' || variables.target.resource != 'secrets'
      message: "a Secret cannot be a target, because everybody who may view the namespace reads proposals"
      reason: Forbidden
    # The API server reads these words in a path as verbs.
    - expression: >-
        !variables.isNew || !(variables.target.resource in ['watch', 'proxy'])
      message: "spec.target.resource must be a resource"
      reason: Forbidden
    # The change would be made in the applier's name: it could co-sign, review, or grant the applier's permissions.
    - expression: >-
        !variables.isNew ||
        (!(variables.group in ['rbac.authorization.k8s.io', 'admissionregistration.k8s.io', 'certificates.k8s.io']) &&
        (variables.group != 'society.zeta.io' || variables.target.resource in ['clusternodes', 'hats', 'hatpolicies', 'umwelts']))
      message: "this resource cannot be a target, because its admission depends on who writes it"
      reason: Forbidden
    # No request uses the verb propose, so it allows nothing else.
    - expression: >-
        !variables.isNew || !object.spec.autoMerge ||
        authorizer.group(variables.group).resource(variables.target.resource).namespace(variables.scope).name(variables.target.name)
        .check('propose').allowed()
      message: "autoMerge requires the verb propose on the target"
      reason: Forbidden
    - expression: >-
        variables.reviewers.size() == 0 || variables.caller != ''
      message: "the reviewer has no SPIFFE id: people get theirs in spec.identities of HatPolicy default"
      reason: Forbidden
    - expression: >-
        variables.reviewers.all(by, by == variables.caller)
      message: "a caller may add only its own review"
      reason: Forbidden
    - expression: >-
        variables.reviewers.size() == 0 || !variables.isProposer
      message: "the proposer may not review its own proposal"
      reason: Forbidden
    - expression: >-
        variables.reviewers.size() == 0 ||
        authorizer.group(variables.group).resource(variables.target.resource).namespace(variables.scope).name(variables.target.name)
        .check(object.spec.action == 'Delete' ? 'delete' : 'patch').allowed()
      message: "a reviewer needs the permission to make the change itself"
      reason: Forbidden
    - expression: >-
        !variables.isStatus || variables.isOperator ||
        (has(object.status) && has(oldObject.status) && object.status.phase == oldObject.status.phase &&
        object.status.risk == oldObject.status.risk && object.status.message == oldObject.status.message &&
        object.status.?approvedAt == oldObject.status.?approvedAt && object.status.counted == oldObject.status.counted &&
        object.status.observedGeneration == oldObject.status.observedGeneration)
      message: "only the operator may write the status of a proposal, except for its result"
      reason: Forbidden
    - expression: >-
        !variables.reports ||
        authorizer.group('society.zeta.io').resource('proposals').namespace(request.namespace).name(request.name).check('apply').allowed()
      message: "a result requires the verb apply on the proposal"
      reason: Forbidden
    - expression: >-
        !variables.reports || (oldObject.?status.?approvedAt.hasValue() && !has(oldObject.status.result))
      message: "only an approved proposal gets a result, and only once"
      reason: Forbidden
    - expression: >-
        !variables.reports || object.status.result.by == request.userInfo.username
      message: "status.result.by must be the user name of the caller"
      reason: Forbidden
    # Policies have no clock, so the operator says when the day is over.
    - expression: >-
        request.operation != 'DELETE' || !oldObject.?status.?counted.orValue(false) || has(namespaceObject.metadata.deletionTimestamp)
      message: "a proposal cannot be deleted within a day of its approval: it adds to the risk of others"
      reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: hatrack-proposals
spec:
  policyName: hatrack-proposals
  paramRef:
    name: default
    parameterNotFoundAction: Deny
  validationActions: [Deny]
