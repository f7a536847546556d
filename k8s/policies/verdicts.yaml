# Callers can only add verdicts in their own name to spec.verdicts. This requires the verb `supervise` on the hat. The wearer of a supervising
# hat has this verb on the supervised hats.
#
# The schema has three more rules: verdicts cannot be changed or removed, nobody can judge themselves, and no hat supervises itself.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: hatrack-verdicts
spec:
  failurePolicy: Fail
  paramKind:
    apiVersion: society.zeta.io/v1alpha1
    kind: HatPolicy
  matchConstraints:
    resourceRules:
      - apiGroups: [society.zeta.io]
        apiVersions: [v1alpha1]
        operations: [CREATE, UPDATE]
        resources: [hatbindings]
        scope: "*"
  # Most bindings have none, and each expression costs the API server time.
  matchConditions:
    - name: has-verdicts
      expression: has(object.spec.verdicts)
  variables:
    - name: trustDomain
      expression: params.spec.?trustDomain.orValue('cluster.local')
    - name: user
      expression: request.userInfo.username.split(':')
    # The SPIFFE id of a service account follows from its name, that of a person is in the HatPolicy. All others have none.
    - name: caller
      expression: >-
        variables.user.size() == 4 && variables.user[0] == 'system' && variables.user[1] == 'serviceaccount' ?
        'spiffe://' + variables.trustDomain + '/ns/' + variables.user[2] + '/sa/' + variables.user[3] :
        params.spec.?identities.orValue([]).filter(i, i.user == request.userInfo.username).map(i, i.spiffeID).join('')
    - name: before
      expression: "request.operation == 'UPDATE' ? oldObject.spec.?verdicts.orValue([]) : []"
    - name: added
      expression: object.spec.?verdicts.orValue([]).filter(n, !variables.before.exists(o, o == n))
  validations:
    - expression: variables.added.size() == 0 || variables.caller != ''
      messageExpression: >-
        request.userInfo.username + ' has no SPIFFE id to judge with: people get theirs in spec.identities of HatPolicy default'
      message: giving a verdict requires a SPIFFE id
      reason: Forbidden
    - expression: variables.added.all(v, v.by == variables.caller)
      messageExpression: >-
        variables.caller + ' may give a verdict only in its own name, not in that of ' +
        variables.added.filter(v, v.by != variables.caller)[0].by
      message: a caller may give a verdict only in its own name
      reason: Forbidden
    - expression: >-
        variables.added.size() == 0 ||
        authorizer.group('society.zeta.io').resource('hats').name(object.spec.hat).check('supervise').allowed()
      messageExpression: >-
        variables.caller + ' does not supervise the hat ' + object.spec.hat + ': that takes the verb supervise on it'
      message: giving a verdict requires the verb supervise on the hat
      reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: hatrack-verdicts
spec:
  policyName: hatrack-verdicts
  paramRef:
    name: default
    parameterNotFoundAction: Deny
  validationActions: [Deny]
