# The fence of the workload controller (../workloads): it restricts which Deployments and PersistentVolumeClaims the controller may write.
#
# The controller tests it with a forbidden request, and compares the first message. Do not change it.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: hatrack-workloads
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
      - apiGroups: [apps]
        apiVersions: [v1]
        operations: [CREATE, UPDATE, DELETE]
        resources: [deployments]
        scope: "*"
      - apiGroups: [""]
        apiVersions: [v1]
        operations: [CREATE, UPDATE, DELETE]
        resources: [persistentvolumeclaims]
        scope: "*"
  matchConditions:
    - name: by-the-controller
      expression: request.userInfo.username == 'system:serviceaccount:society-system:hatrack-workloads'
  variables:
    - name: marker
      expression: >-
        'app.kubernetes.io/managed-by'
  validations:
    - expression: >-
        (request.operation == 'DELETE' || object.metadata.?labels[?variables.marker].orValue('') == 'hatrack-workloads') &&
        (request.operation == 'CREATE' || oldObject.metadata.?labels[?variables.marker].orValue('') == 'hatrack-workloads')
      message: "the workload controller may write only objects with its label"
      reason: Forbidden
    - expression: >-
        !request.namespace.startsWith('kube-') && !(request.namespace in ['society-system', 'society-runs', 'society-store', 'society-builds', 'society-registry', 'society-peers', 'society-enrollment'])
      message: "the workload controller may not write in a system namespace"
      reason: Forbidden
    - expression: >-
        request.operation == 'DELETE' || request.resource.resource != 'deployments' ||
        dyn(object.spec).template.spec.?serviceAccountName.orValue('') == object.metadata.name
      message: "the Deployment of an agent must run as the service account of the same name"
      reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: hatrack-workloads
spec:
  policyName: hatrack-workloads
  validationActions: [Deny]
