# RBAC lets drover-kube create and patch any pod. These policies keep it from running a program of its own choice with
# a pod's credentials or a node's.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata: {name: drover-limits}
spec:
  matchConstraints:
    resourceRules: [{apiGroups: [""], apiVersions: [v1], operations: [CREATE, UPDATE], resources: [pods]}]
  matchConditions: # it tests the other policies with dry runs
    - {name: by-drover, expression: "request.userInfo.username == 'system:serviceaccount:drover-system:drover-kube' && !request.dryRun"}
  variables:
    - {name: role, expression: "object.metadata.?labels['drover.dev/role'].orValue('')"}
  validations:
    - expression: request.operation != 'UPDATE' || object.spec == oldObject.spec
      message: drover-kube may change only a pod's metadata
      reason: Forbidden
    - expression: request.operation != 'CREATE' || variables.role in ['arriving', 'anchor']
      message: drover-kube may create only replacements and anchors
      reason: Forbidden
    - expression: >-
        request.operation != 'CREATE' || variables.role != 'anchor' ||
        ['volumes', 'initContainers', 'hostNetwork', 'hostPID', 'hostIPC'].all(field, !dyn(object.spec)[?field].hasValue()) &&
        object.spec.containers.all(c, !has(c.envFrom) && !has(c.ports) &&
        !c.?env.orValue([]).exists(e, e.?valueFrom.secretKeyRef.hasValue()) &&
        !c.?securityContext.privileged.orValue(false) && !c.?securityContext.capabilities.add.hasValue())
      message: an anchor may have no privileges and no credentials
      reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata: {name: drover-limits}
spec: {policyName: drover-limits, validationActions: [Deny]}
---
# Every parameter must agree, and there must be one. So drover-kube labels one pod of a namespace at a time.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata: {name: drover-copies}
spec:
  paramKind: {apiVersion: v1, kind: Pod}
  matchConstraints:
    resourceRules: [{apiGroups: [""], apiVersions: [v1], operations: [CREATE], resources: [pods]}]
    objectSelector: {matchExpressions: [{key: drover.dev/role, operator: In, values: [arriving]}]}
  validations:
    - expression: >-
        ['serviceAccountName', 'automountServiceAccountToken', 'securityContext', 'hostNetwork', 'hostPID', 'hostIPC', 'hostAliases',
        'dnsConfig'].all(field, dyn(object.spec)[?field] == dyn(params.spec)[?field]) &&
        object.spec.?volumes.orValue([]).all(v, has(v.persistentVolumeClaim) || v in params.spec.?volumes.orValue([])) &&
        (object.spec.?initContainers.orValue([]) + object.spec.containers).all(c,
        (params.spec.?initContainers.orValue([]) + params.spec.containers).exists(p, p.name == c.name &&
        ['image', 'command', 'args', 'workingDir', 'env', 'envFrom', 'volumeMounts', 'securityContext', 'lifecycle', 'startupProbe',
        'livenessProbe', 'readinessProbe'].all(field, dyn(c)[?field] == dyn(p)[?field])))
      message: a replacement must run what the pod runs that it replaces, and another admission webhook may have changed it
      reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata: {name: drover-copies}
spec:
  policyName: drover-copies
  validationActions: [Deny]
  paramRef: {parameterNotFoundAction: Deny, selector: {matchExpressions: [{key: drover.dev/copied, operator: Exists}]}}
