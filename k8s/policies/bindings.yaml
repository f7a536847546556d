# Who may request a hat, and for whom.
#
# The operator grants hats, but it asks nobody if the hat has no quorum. Creating a binding therefore requires a verb on the hat: `wear` to
# bind yourself, `assign` to bind somebody else. RBAC grants these verbs:
#   {apiGroups: [society.zeta.io], resources: [hats], resourceNames: [executor], verbs: [wear]}
# A role with verbs ["*"] on hats has all four verbs: wear, assign, cosign and supervise.
#
# `hatrack` reads "that takes the verb …" and "has no SPIFFE id" in the messages of the policies, to print a hint. Do not change these words.
#
# Hat and wearer are checked only in new bindings, because the schema makes them immutable.
# `params` is the HatPolicy `default`. If it or its resource type is missing, every binding is refused.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: hatrack-bindings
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
  # The operator adds and removes the finalizer, and must be able to write a binding of any size.
  matchConditions:
    - name: no-update-by-the-operator
      expression: >-
        request.operation == 'CREATE' ||
        !(request.userInfo.username in ['society:operator', 'system:serviceaccount:society-system:hatrack-operator'])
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
    - name: wearer
      expression: object.spec.wearer.spiffeID
    # The default namespace is that of the binding.
    - name: path
      expression: >-
        has(object.spec.wearer.serviceAccountRef) ?
        '/ns/' + object.spec.wearer.serviceAccountRef.?namespace.orValue(request.namespace) +
        '/sa/' + object.spec.wearer.serviceAccountRef.name : ''
    - name: account
      expression: "variables.path == '' ? variables.wearer : 'spiffe://' + variables.trustDomain + variables.path"
    - name: verb
      expression: "variables.caller == variables.wearer ? 'wear' : 'assign'"
    - name: isKept
      expression: "'society.zeta.io/swap-off' in object.metadata.?finalizers.orValue([])"
    - name: wasKept
      expression: "'society.zeta.io/swap-off' in oldObject.metadata.?finalizers.orValue([])"
  validations:
    # Limits apply to the SPIFFE id, but the service account gets the authority: with several ids, an account could evade its limits.
    - expression: request.operation != 'CREATE' || variables.account == variables.wearer
      messageExpression: >-
        'spec.wearer.serviceAccountRef is ' + variables.account + ', but spec.wearer.spiffeID is ' + variables.wearer +
        (variables.wearer.endsWith(variables.path) ? ': if that is the trust domain of this cluster, set trustDomain in HatPolicy default' : '')
      message: spec.wearer.spiffeID must be the identity of spec.wearer.serviceAccountRef
    - expression: >-
        request.operation != 'CREATE' ||
        authorizer.group('society.zeta.io').resource('hats').name(object.spec.hat).check(variables.verb).allowed()
      messageExpression: >-
        request.userInfo.username + ' may not bind ' + (variables.verb == 'wear' ? 'itself' : variables.wearer) +
        ' to the hat ' + object.spec.hat + ': that takes the verb ' + variables.verb + ' on it'
      message: binding yourself to a hat requires the verb wear on the hat, binding somebody else the verb assign
      reason: Forbidden
    # A run is recorded as its wearer's, and gets the wearer's folder of the volume.
    - expression: request.operation != 'CREATE' || !object.spec.?run.hasValue() || variables.verb == 'wear'
      message: only the wearer may set spec.run
      reason: Forbidden
    # The finalizer keeps a binding until the operator has recorded its end and revoked its authority. A new binding may have it already, which
    # saves the operator a write.
    - expression: request.operation == 'CREATE' || variables.isKept == variables.wasKept
      message: only the operator adds or removes the finalizer society.zeta.io/swap-off
      reason: Forbidden
    # A binding needs room for a revocation and for its status. One that is larger already can be written, as long as it does not grow.
    - expression: >-
        !has(object.metadata.labels) || object.metadata.labels.size() <= 64 ||
        (request.operation == 'UPDATE' && object.metadata.labels.size() <= oldObject.metadata.?labels.orValue({}).size())
      message: a binding has at most 64 labels
    - expression: >-
        !has(object.metadata.finalizers) || object.metadata.finalizers.size() <= 16 ||
        (request.operation == 'UPDATE' && object.metadata.finalizers.size() <= oldObject.metadata.?finalizers.orValue([]).size())
      message: a binding has at most 16 finalizers
    - expression: >-
        !has(object.metadata.ownerReferences) ||
        (object.metadata.ownerReferences.size() <= 16 &&
        object.metadata.ownerReferences.all(o, (o.apiVersion + o.kind + o.name + o.uid).size() <= 1024)) ||
        (request.operation == 'UPDATE' && has(oldObject.metadata.ownerReferences) &&
        (object.metadata.ownerReferences.size() < oldObject.metadata.ownerReferences.size() ||
        object.metadata.ownerReferences == oldObject.metadata.ownerReferences))
      message: a binding has at most 16 owners, each of at most 1024 characters
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: hatrack-bindings
spec:
  policyName: hatrack-bindings
  paramRef:
    name: default
    parameterNotFoundAction: Deny
  validationActions: [Deny]
