# Callers can only add their own SPIFFE id to spec.cosignedBy, and not to a binding of their own. This requires the verb `cosign` on the hat.
#
# The schema prevents changes and removals of co-signatures. A manifest with the co-signatures of others, for example from a backup, is
# refused: apply it without them, and let each co-signer sign again.
#
# Different ids can belong to the same person: anybody who can create tokens of service accounts, or impersonate them, can reach a quorum alone.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: hatrack-cosignatures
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
    - name: has-cosignatures
      expression: has(object.spec.cosignedBy)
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
      expression: "request.operation == 'UPDATE' ? oldObject.spec.?cosignedBy.orValue([]) : []"
    - name: added
      expression: object.spec.?cosignedBy.orValue([]).filter(n, !variables.before.exists(o, o == n))
  validations:
    - expression: request.operation != 'CREATE' || variables.added.all(n, variables.caller != '' && n.spiffeID == variables.caller)
      message: "a new binding may not have co-signatures of others: apply it without spec.cosignedBy, then each co-signer runs `hatrack cosign`"
      reason: Forbidden
    - expression: variables.added.size() == 0 || variables.caller != ''
      messageExpression: >-
        request.userInfo.username + ' has no SPIFFE id to co-sign with: people get theirs in spec.identities of HatPolicy default'
      message: co-signing requires a SPIFFE id
      reason: Forbidden
    - expression: variables.added.all(n, n.spiffeID == variables.caller)
      messageExpression: >-
        variables.caller + ' may add only its own co-signature, not that of ' +
        variables.added.filter(n, n.spiffeID != variables.caller)[0].spiffeID
      message: a caller may add only its own co-signature
      reason: Forbidden
    - expression: variables.added.all(n, n.spiffeID != object.spec.wearer.spiffeID)
      message: the wearer may not co-sign its own binding
      reason: Forbidden
    - expression: >-
        variables.added.size() == 0 ||
        authorizer.group('society.zeta.io').resource('hats').name(object.spec.hat).check('cosign').allowed()
      messageExpression: >-
        variables.caller + ' may not co-sign for the hat ' + object.spec.hat + ': that takes the verb cosign on it'
      message: co-signing requires the verb cosign on the hat
      reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: hatrack-cosignatures
spec:
  policyName: hatrack-cosignatures
  paramRef:
    name: default
    parameterNotFoundAction: Deny
  validationActions: [Deny]
