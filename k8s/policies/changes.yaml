# People change the first hats, and scale or pin the Deployments of hatrack. `kubectl apply` with the same manifest as before would revert that
# without a word, so it is refused for these objects. The other objects of the command are applied.
#
# A manifest that has changed is applied. So is a server-side apply, which reports conflicts itself, and which Argo CD forces.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: hatrack-changes
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
      - apiGroups: [society.zeta.io]
        apiVersions: [v1alpha1]
        operations: [UPDATE]
        resources: [hats]
        resourceNames: [executor, golden, hat-designer, observer, policy-admin]
        scope: "*"
      - apiGroups: [apps]
        apiVersions: [v1]
        operations: [UPDATE]
        resources: [deployments]
        resourceNames: [hatrack-builds, hatrack-operator, hatrack-runs, hatrack-workloads]
        scope: "*"
  matchConditions:
    - name: by-kubectl-apply
      expression: has(request.options) && has(request.options.fieldManager) && request.options.fieldManager == 'kubectl-client-side-apply'
  variables:
    - name: manifest
      expression: "object.metadata.?annotations[?'kubectl.kubernetes.io/last-applied-configuration'].orValue('')"
    - name: manifestBefore
      expression: "oldObject.metadata.?annotations[?'kubectl.kubernetes.io/last-applied-configuration'].orValue('')"
  validations:
    - expression: variables.manifest != variables.manifestBefore || object.spec == oldObject.spec
      message: "it was changed in the cluster, and keeps these changes; to revert them, apply with --server-side --force-conflicts"
      reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: hatrack-changes
spec:
  policyName: hatrack-changes
  validationActions: [Deny]
