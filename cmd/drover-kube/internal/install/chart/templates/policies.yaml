apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata: {name: drover-moving}
spec:
  matchConstraints:
    resourceRules: [{apiGroups: [""], apiVersions: [v1], operations: [CREATE, UPDATE, DELETE], resources: [pods]}]
    objectSelector: {matchExpressions: [{key: drover.dev/role, operator: In, values: [leaving, arriving]}]}
  validations:
    - expression: request.operation != 'DELETE' || has(oldObject.metadata.deletionTimestamp)
      message: drover is moving this pod
      reason: Forbidden
    - expression: >-
        request.operation == 'DELETE' || request.userInfo.username == 'system:serviceaccount:drover-system:drover-kube' ||
        request.operation == 'UPDATE' && (object.metadata.?labels['drover.dev/role'].orValue('') != 'arriving' ||
        oldObject.metadata.?labels['drover.dev/role'].orValue('') == 'arriving')
      message: only drover-kube makes a pod a replacement
      reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata: {name: drover-moving}
spec: {policyName: drover-moving, validationActions: [Deny]}
---
# Its parameters are the moving pods of the request's namespace, so it also works while drover-kube is down.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata: {name: drover-guard}
spec:
  paramKind: {apiVersion: v1, kind: Pod}
  matchConstraints:
    resourceRules: [{apiGroups: [""], apiVersions: [v1], operations: [CREATE], resources: [pods, pods/eviction]}]
  matchConditions:
    - name: the-webhook-has-not-decided
      expression: request.?subResource.orValue('') != 'eviction' || !object.metadata.?annotations['drover.dev/reviewed'].hasValue()
  variables:
    - {name: evicts, expression: "request.?subResource.orValue('') == 'eviction'"}
    - {name: replaces, expression: "object.metadata.?labels['drover.dev/role'].orValue('') == 'arriving'"}
    - {name: role, expression: "params.metadata.?labels['drover.dev/role'].orValue('')"}
    - {name: runs, expression: "params.status.phase == 'Running' && !has(params.metadata.deletionTimestamp)"}
  validations:
    - expression: >-
        variables.replaces || object.metadata.?name.orValue('') != params.metadata.?annotations['drover.dev/reserves'].orValue('/')
      message: drover has reserved this name for a pod that is moving
      reason: Forbidden
    - expression: >-
        variables.replaces || variables.role != 'leaving' || variables.runs ||
        object.metadata.?generateName.orValue('') != params.metadata.?generateName.orValue('/')
      message: the pod that has ended was moving, and may run on in its replacement
      reason: Forbidden
    - expression: >-
        !variables.evicts || request.dryRun || object.metadata.name != params.metadata.name ||
        !(variables.role in ['leaving', 'arriving']) && (variables.role == 'left' || !variables.runs)
      message: this pod is moving or may only move live, and drover-kube does not answer
      reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata: {name: drover-guard-moving}
spec:
  policyName: drover-guard
  validationActions: [Deny]
  paramRef: {parameterNotFoundAction: Allow, selector: {matchExpressions: [{key: drover.dev/role, operator: In, values: [leaving, arriving]}]}}
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata: {name: drover-guard-only}
spec:
  policyName: drover-guard
  validationActions: [Deny]
  paramRef: {parameterNotFoundAction: Allow, selector: {matchExpressions: [{key: drover.dev/live, operator: In, values: [only]}]}}
