apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata: {name: drover-moving}
spec:
  matchConstraints:
    resourceRules: [{apiGroups: [""], apiVersions: [v1], operations: [CREATE, UPDATE, DELETE], resources: [pods]}]
    objectSelector: {matchExpressions: [{key: drover.dev/role, operator: In, values: [leaving, arriving, left]}]}
  validations:
    # A pod that has been left may go, and one that still waits for its first replacement.
    - expression: >-
        request.operation != 'DELETE' || has(oldObject.metadata.deletionTimestamp) ||
        oldObject.metadata.labels['drover.dev/role'] == 'left' ||
        oldObject.metadata.labels['drover.dev/role'] == 'leaving' && !oldObject.metadata.?annotations['drover.dev/reserves'].hasValue() &&
        !oldObject.metadata.?annotations['drover.dev/move'].orValue('').contains('"next":')
      message: drover is moving this pod
      reason: Forbidden
    - expression: >-
        request.operation == 'DELETE' || request.userInfo.username == 'system:serviceaccount:drover-system:drover-kube' ||
        request.operation == 'UPDATE' && (object.metadata.?labels['drover.dev/role'].orValue('') != 'arriving' ||
        oldObject.metadata.?labels['drover.dev/role'].orValue('') == 'arriving')
      message: only drover-kube makes a pod a replacement
      reason: Forbidden
    - expression: >-
        request.operation != 'UPDATE' || request.userInfo.username == 'system:serviceaccount:drover-system:drover-kube' ||
        !oldObject.metadata.?annotations['drover.dev/reserves'].hasValue() ||
        has(oldObject.metadata.ownerReferences) || !has(object.metadata.ownerReferences)
      message: this pod is a stopover of drover's, and its owner gets the next one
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
        variables.replaces || !object.metadata.?ownerReferences.orValue([]).exists(
        owner, owner.uid == params.metadata.?annotations['drover.dev/joins'].orValue('/'))
      message: drover has reserved this place for a pod that is moving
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
---
# The kubelet would make a paused pod ready again, and report the end of its old copy as a crash.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata: {name: drover-status}
spec:
  matchConstraints:
    resourceRules: [{apiGroups: [""], apiVersions: [v1], operations: [UPDATE], resources: [pods/status]}]
    objectSelector: {matchExpressions: [{key: drover.dev/role, operator: In, values: [leaving, left]}]}
  validations:
    - expression: >-
        request.userInfo.username == 'system:serviceaccount:drover-system:drover-kube' ||
        !oldObject.status.?conditions.orValue([]).exists(c, c.type == 'drover.dev/status-held')
      message: drover is moving this pod, and holds its status meanwhile
      reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata: {name: drover-status}
spec: {policyName: drover-status, validationActions: [Deny]}
---
# Its parameters are the claims that have, or may have, newer data than the claim whose name they reserve.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata: {name: drover-claims}
spec:
  paramKind: {apiVersion: v1, kind: PersistentVolumeClaim}
  matchConstraints:
    resourceRules: [{apiGroups: [""], apiVersions: [v1], operations: [CREATE], resources: [pods, persistentvolumeclaims]}]
  variables:
    - name: reserved
      expression: "has(params.metadata.deletionTimestamp) ? '/' : params.metadata.?annotations['drover.dev/reserves'].orValue('/')"
  validations:
    - expression: >-
        request.resource.resource != 'pods' || object.metadata.?labels['drover.dev/role'].orValue('') == 'arriving' ||
        !dyn(object).spec.?volumes.orValue([]).exists(v, v.?persistentVolumeClaim.claimName.orValue('') == variables.reserved)
      message: drover has reserved this pod's claim while it moves the data
      reason: Forbidden
    - expression: >-
        request.resource.resource == 'pods' || object.metadata.?annotations['drover.dev/claim'].hasValue() ||
        object.metadata.?name.orValue('') != variables.reserved
      message: drover has reserved this name for a claim whose data it moves
      reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata: {name: drover-claims}
spec:
  policyName: drover-claims
  validationActions: [Deny]
  paramRef: {parameterNotFoundAction: Allow, selector: {matchExpressions: [{key: drover.dev/data, operator: In, values: [filling, current]}]}}
---
# drover-kube changes volumes by what these claims say, so nobody else may make one.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata: {name: drover-data}
spec:
  matchConstraints:
    resourceRules: [{apiGroups: [""], apiVersions: [v1], operations: [CREATE, UPDATE, DELETE], resources: [persistentvolumeclaims]}]
    objectSelector: {matchExpressions: [{key: drover.dev/data, operator: Exists}]}
  matchConditions:
    - {name: by-others, expression: "request.userInfo.username != 'system:serviceaccount:drover-system:drover-kube'"}
  validations:
    - expression: >-
        request.operation != 'DELETE' || has(oldObject.metadata.deletionTimestamp) || oldObject.metadata.labels['drover.dev/data'] == 'empty'
      message: this claim may have the only copy of a moving pod's data
      reason: Forbidden
    - expression: >-
        request.operation == 'DELETE' || request.operation == 'UPDATE' && oldObject.metadata.?labels['drover.dev/data'].hasValue() &&
        ['drover.dev/claim', 'drover.dev/reserves'].all(name, object.metadata.?annotations[name] == oldObject.metadata.?annotations[name])
      message: only drover-kube marks a claim
      reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata: {name: drover-data}
spec: {policyName: drover-data, validationActions: [Deny]}
---
# A claim is created anew at the end of a move, which would undo its deletion.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata: {name: drover-originals}
spec:
  paramKind: {apiVersion: v1, kind: PersistentVolumeClaim}
  matchConstraints:
    resourceRules: [{apiGroups: [""], apiVersions: [v1], operations: [DELETE], resources: [persistentvolumeclaims]}]
    objectSelector: {matchExpressions: [{key: drover.dev/data, operator: DoesNotExist}]}
  matchConditions:
    - {name: by-others, expression: "request.userInfo.username != 'system:serviceaccount:drover-system:drover-kube'"}
  validations:
    - expression: >-
        has(oldObject.metadata.deletionTimestamp) || has(params.metadata.deletionTimestamp) ||
        oldObject.metadata.name != params.metadata.?annotations['drover.dev/reserves'].orValue('/')
      message: drover is moving this claim's data; delete it when the move is over
      reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata: {name: drover-originals}
spec:
  policyName: drover-originals
  validationActions: [Deny]
  paramRef: {parameterNotFoundAction: Allow, selector: {matchExpressions: [{key: drover.dev/data, operator: In, values: [filling, current]}]}}
