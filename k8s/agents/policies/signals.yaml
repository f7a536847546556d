# The source of a signal is its author. Only new signals are checked, because the schema makes them immutable.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: hatrack-signals
spec:
  failurePolicy: Fail
  paramKind:
    apiVersion: society.zeta.io/v1alpha1
    kind: HatPolicy
  matchConstraints:
    resourceRules:
      - apiGroups: [society.zeta.io]
        apiVersions: [v1alpha1]
        operations: [CREATE]
        resources: [pheromones]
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
  validations:
    - expression: >-
        object.spec.source == variables.caller ||
        request.userInfo.username == 'system:serviceaccount:' + request.namespace + ':' + object.spec.source
      message: "a caller may signal only in its own name: spec.source must be its SPIFFE id, or the name of its service account"
      reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: hatrack-signals
spec:
  policyName: hatrack-signals
  paramRef:
    name: default
    parameterNotFoundAction: Deny
  validationActions: [Deny]
