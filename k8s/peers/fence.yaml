# A peer gets the port of a hat, and never its authority, a container or phones. This also holds if the credentials of society:lender are stolen.
#
# Only new bindings are checked, because the schema makes these fields immutable.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: hatrack-peers
  annotations:
    argocd.argoproj.io/sync-wave: "2"
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
      - apiGroups: [society.zeta.io]
        apiVersions: [v1alpha1]
        operations: [CREATE]
        resources: [hatbindings]
        scope: "*"
  matchConditions:
    - name: of-a-peer
      expression: >-
        request.namespace == 'society-peers' || object.spec.wearer.spiffeID.contains('/ns/society-peers/sa/') ||
        request.userInfo.username.startsWith('system:serviceaccount:society-peers:')
  validations:
    - expression: "!has(object.spec.wearer.serviceAccountRef)"
      message: "a peer gets no authority: leave out spec.wearer.serviceAccountRef"
      reason: Forbidden
    - expression: "!object.spec.?run.hasValue() && !object.spec.?tunnelKey.hasValue()"
      message: "a peer gets only the port of a hat: leave out spec.run and spec.tunnelKey"
      reason: Forbidden
    # So a peer has one binding for each hat, where `hatrack peer remove` finds it.
    - expression: >-
        request.namespace == 'society-peers' &&
        object.metadata.name == object.metadata.name.split('.')[0] + '.' + object.spec.hat &&
        object.spec.wearer.spiffeID.endsWith('/ns/society-peers/sa/' + object.metadata.name.split('.')[0])
      message: society-peers has the bindings of peers and no others, each named PEER.HAT
      reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: hatrack-peers
  annotations:
    argocd.argoproj.io/sync-wave: "2"
spec:
  policyName: hatrack-peers
  validationActions: [Deny]
