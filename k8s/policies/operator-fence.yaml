# The operator writes roles, so it needs `escalate` and `bind`, which would make it an administrator. These policies are its fence: they
# restrict what it may write to RBAC.
#
# There are two kinds of grants. `hatrack:hat:<hat>:<binding uid>` has the authority of one binding. `hatrack:node:<node>` has that of one
# machine, with exactly the rules of rbac/node.yaml. Only the operator may use these names: it overwrites or deletes objects that somebody else
# created with such a name, or whose label somebody removed. Otherwise they would outlast the hat.
#
# Each policy is only about resource types with the same fields, so that the API server can check the types in all expressions.
#
# The operator tests the fence with forbidden requests, and compares the messages (operator/src/canary.rs). Older operators compare them too, so
# these three must not change: "its grants are named …", "… may not grant the verbs …" and "… grants hats to service accounts alone".
# Nor may "… may bind only people with grantAuthority".
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: hatrack-operator-grants
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
      - apiGroups: [rbac.authorization.k8s.io]
        apiVersions: [v1]
        operations: [CREATE, UPDATE, DELETE]
        resources: [roles, rolebindings, clusterroles, clusterrolebindings]
        scope: "*"
  matchConditions:
    - name: by-the-operator
      expression: >-
        request.userInfo.username in ['society:operator', 'system:serviceaccount:society-system:hatrack-operator']
  variables:
    - name: name
      expression: "request.operation == 'DELETE' ? oldObject.metadata.name : object.metadata.name"
    - name: isOfANode
      expression: >-
        variables.name.startsWith('hatrack:node:') && request.resource.resource in ['clusterroles', 'clusterrolebindings']
    - name: labels
      expression: "request.operation == 'DELETE' ? {} : object.metadata.?labels.orValue({})"
    - name: marker
      expression: "'app.kubernetes.io/managed-by'"
  validations:
    - expression: variables.isOfANode || variables.name.startsWith('hatrack:hat:')
      messageExpression: "'the operator may not write ' + variables.name + ': its grants are named hatrack:hat:* and hatrack:node:*'"
      message: "the operator's grants are named hatrack:hat:* and hatrack:node:*"
      reason: Forbidden
    - expression: >-
        variables.isOfANode || request.operation == 'DELETE' ||
        (variables.marker in variables.labels && variables.labels[variables.marker] == 'hatrack-operator')
      message: "the operator's grants for hats must have the label app.kubernetes.io/managed-by: hatrack-operator"
      reason: Forbidden
    # For example, rbac.authorization.k8s.io/aggregate-to-admin would add the rules to a role of people.
    - expression: variables.labels.all(key, key == variables.marker || key.startsWith('society.zeta.io/'))
      message: "the operator's grants may not have other labels: some of them add the rules to roles of people"
      reason: Forbidden
    - expression: "!has(request.namespace) || (!request.namespace.startsWith('kube-') && !(request.namespace in ['society-system', 'society-runs', 'society-store', 'society-builds', 'society-registry', 'society-peers', 'society-enrollment']))"
      messageExpression: "'the operator may not grant in the namespace ' + request.namespace"
      message: the operator may not grant in a system namespace
      reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: hatrack-operator-grants
spec:
  policyName: hatrack-operator-grants
  validationActions: [Deny]
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: hatrack-operator-roles
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
      - apiGroups: [rbac.authorization.k8s.io]
        apiVersions: [v1]
        operations: [CREATE, UPDATE]
        resources: [roles, clusterroles]
        scope: "*"
  matchConditions:
    - name: by-the-operator
      expression: >-
        request.userInfo.username in ['society:operator', 'system:serviceaccount:society-system:hatrack-operator']
  variables:
    - name: rules
      expression: object.?rules.orValue([])
    - name: reading
      expression: "['get', 'list', 'watch']"
    # Objects in these groups control access.
    - name: guarded
      expression: >-
        ['rbac.authorization.k8s.io', 'admissionregistration.k8s.io', 'certificates.k8s.io', 'authentication.k8s.io',
        'authorization.k8s.io']
    - name: isOfANode
      expression: object.metadata.name.startsWith('hatrack:node:')
    - name: node
      expression: "variables.isOfANode ? object.metadata.name.substring(13) : ''"
  validations:
    # Exactly the rules of hatrack_api::access::node.
    - expression: >-
        !variables.isOfANode ||
        (variables.rules.size() == 3 &&
        variables.rules.all(r, r.?resourceNames.orValue([]) == [variables.node] && r.?nonResourceURLs.orValue([]).size() == 0) &&
        variables.rules[0].?apiGroups.orValue([]) == ['society.zeta.io'] &&
        variables.rules[0].?resources.orValue([]) == ['clusternodes'] &&
        variables.rules[0].verbs == ['create', 'get', 'list', 'patch', 'watch'] &&
        variables.rules[1].?apiGroups.orValue([]) == ['society.zeta.io'] &&
        variables.rules[1].?resources.orValue([]) == ['clusternodes/status'] &&
        variables.rules[1].verbs == ['get', 'patch'] &&
        variables.rules[2].?apiGroups.orValue([]) == ['coordination.k8s.io'] &&
        variables.rules[2].?resources.orValue([]) == ['leases'] &&
        variables.rules[2].verbs == ['create', 'get', 'patch', 'update'])
      messageExpression: "'the operator may grant the node ' + variables.node + ' only its own objects, exactly as in rbac/node.yaml'"
      message: the operator may grant a node only its own objects, exactly as in rbac/node.yaml
      reason: Forbidden
    - expression: >-
        variables.rules.all(r, r.verbs.all(v, v != '*' && v != 'escalate' && v != 'bind' && !v.startsWith('impersonate')))
      message: "the operator may not grant the verbs *, escalate, bind or impersonate"
      reason: Forbidden
    - expression: >-
        variables.rules.all(r, r.?apiGroups.orValue([]).all(g, g != '*' &&
        (!(g in variables.guarded) || r.verbs.all(v, v in variables.reading))))
      message: the operator may not grant all API groups, and only read access to those that control access
      reason: Forbidden
    # In the core group, * would include secrets.
    - expression: >-
        variables.rules.all(r, !r.?resources.orValue([]).exists(x, x.contains('*')) ||
        (r.verbs.all(v, v in variables.reading) && !r.?apiGroups.orValue([]).exists(g, g == '' || g in variables.guarded)))
      message: the operator may grant * as a resource only for reading, and neither in the core group nor in those that control access
      reason: Forbidden
    # A ClusterRole also applies to the system namespaces.
    - expression: >-
        request.resource.resource != 'clusterroles' || variables.rules.all(r, !r.?resources.orValue([]).exists(x,
        x in ['secrets', 'pods/exec', 'pods/attach', 'pods/ephemeralcontainers', 'nodes/proxy']))
      message: the operator may not grant secrets or access to pods in a ClusterRole, which includes the system namespaces
      reason: Forbidden
    # Anybody with a token of a service account can co-sign in its name.
    - expression: "variables.rules.all(r, !r.?resources.orValue([]).exists(x, x == 'serviceaccounts/token'))"
      message: the operator may not grant tokens of service accounts
      reason: Forbidden
    - expression: variables.rules.all(r, r.?nonResourceURLs.orValue([]).size() == 0)
      message: the operator may not grant nonResourceURLs
      reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: hatrack-operator-roles
spec:
  policyName: hatrack-operator-roles
  validationActions: [Deny]
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: hatrack-operator-aggregation
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
      - apiGroups: [rbac.authorization.k8s.io]
        apiVersions: [v1]
        operations: [CREATE, UPDATE]
        resources: [clusterroles]
        scope: "*"
  matchConditions:
    - name: by-the-operator
      expression: >-
        request.userInfo.username in ['society:operator', 'system:serviceaccount:society-system:hatrack-operator']
  validations:
    # A controller would fill such a role with rules of other roles, which the operator does not check.
    - expression: "!has(object.aggregationRule)"
      message: the operator may not create an aggregated ClusterRole
      reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: hatrack-operator-aggregation
spec:
  policyName: hatrack-operator-aggregation
  validationActions: [Deny]
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: hatrack-operator-people
spec:
  failurePolicy: Fail
  paramKind:
    apiVersion: society.zeta.io/v1alpha1
    kind: HatPolicy
  # Without its parameter a policy refuses all that these constraints match, whatever its conditions say. So they match only new role bindings
  # for people. The next policy, which has no parameter, ensures that the operator binds a user in no other way.
  matchConstraints:
    objectSelector:
      matchLabels:
        society.zeta.io/grantee: person
    resourceRules:
      - apiGroups: [rbac.authorization.k8s.io]
        apiVersions: [v1]
        operations: [CREATE]
        resources: [rolebindings, clusterrolebindings]
        scope: "*"
  matchConditions:
    - name: by-the-operator
      expression: >-
        request.userInfo.username in ['society:operator', 'system:serviceaccount:society-system:hatrack-operator']
  variables:
    # limits.yaml refuses system users in the list, but they may be older than that policy.
    - name: people
      expression: >-
        params.spec.?identities.orValue([]).filter(i, i.?grantAuthority.orValue(false) == true &&
        !i.user.startsWith('system:') && !i.user.startsWith('society:')).map(i, i.user)
  validations:
    - expression: object.?subjects.orValue([]).all(s, s.kind != 'User' || s.name in variables.people)
      message: the operator may bind only people with grantAuthority in spec.identities of HatPolicy default
      reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: hatrack-operator-people
spec:
  policyName: hatrack-operator-people
  paramRef:
    name: default
    parameterNotFoundAction: Deny
  validationActions: [Deny]
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: hatrack-operator-bindings
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
      - apiGroups: [rbac.authorization.k8s.io]
        apiVersions: [v1]
        operations: [CREATE, UPDATE]
        resources: [rolebindings, clusterrolebindings]
        scope: "*"
  matchConditions:
    - name: by-the-operator
      expression: >-
        request.userInfo.username in ['society:operator', 'system:serviceaccount:society-system:hatrack-operator']
  variables:
    - name: subjects
      expression: object.?subjects.orValue([])
    - name: isOfANode
      expression: object.metadata.name.startsWith('hatrack:node:')
    - name: node
      expression: "variables.isOfANode ? object.metadata.name.substring(13) : ''"
  validations:
    # A grant is a role and a binding with the same name. This prevents bindings to others, such as cluster-admin or hatrack:admin.
    # The exception stores nothing: removing the last finalizer completes a deletion.
    - expression: >-
        (object.roleRef.name == object.metadata.name &&
        object.roleRef.kind == (request.resource.resource == 'rolebindings' ? 'Role' : 'ClusterRole')) ||
        (request.operation == 'UPDATE' && has(oldObject.metadata.deletionTimestamp) && object.metadata.?finalizers.orValue([]).size() == 0)
      messageExpression: >-
        'the operator may bind ' + object.metadata.name + ' only to the role of the same name, not to the ' + object.roleRef.kind + ' ' +
        object.roleRef.name
      message: the operator may bind a grant only to the role of the same name
      reason: Forbidden
    # hatrack-operator-people judges the users of a new binding with this label. An update adds no user.
    - expression: >-
        variables.isOfANode || variables.subjects.all(s, s.kind == 'ServiceAccount' || (s.kind == 'User' &&
        (request.operation == 'CREATE' ? object.metadata.?labels[?'society.zeta.io/grantee'].orValue('') == 'person' :
        oldObject.?subjects.orValue([]).exists(o, o.kind == 'User' && o.name == s.name))))
      message: "the operator grants hats to service accounts alone, except for listed people in a new binding with the label society.zeta.io/grantee: person"
      reason: Forbidden
    - expression: >-
        !variables.isOfANode || (variables.subjects.size() == 1 && variables.subjects[0].kind == 'User' &&
        variables.subjects[0].name == 'society:node:' + variables.node)
      messageExpression: "'the operator may grant hatrack:node:' + variables.node + ' only to the user society:node:' + variables.node"
      message: the operator may grant the objects of a node only to that node
      reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: hatrack-operator-bindings
spec:
  policyName: hatrack-operator-bindings
  validationActions: [Deny]
