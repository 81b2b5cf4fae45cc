{{- if not .Uninstall -}}
# Pods that have moved need this class to start again, so it stays when the rest is removed.
apiVersion: node.k8s.io/v1
kind: RuntimeClass
metadata: {name: drover}
handler: drover
---
{{end -}}
apiVersion: v1
kind: Namespace
metadata:
  name: drover-system
  labels: {pod-security.kubernetes.io/enforce: privileged} # the program is mounted from the node
---
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingWebhookConfiguration # it changes nothing, but must answer before the policies do
metadata: {name: drover-kube}
webhooks:
{{- range $name, $rule := .Webhooks}}
  - name: {{$name}}.drover.dev
    admissionReviewVersions: [v1]
    sideEffects: NoneOnDryRun
    timeoutSeconds: 10
    failurePolicy: {{$rule.Failure}}
    namespaceSelector: {matchExpressions: [{key: drover.dev/live, operator: {{$rule.Operator}}, values: [only]}]}
    rules: [{apiGroups: [""], apiVersions: [v1], operations: [CREATE], resources: [pods/eviction]}]
    clientConfig: {service: {namespace: drover-system, name: drover-kube, path: /evictions}}
{{- end}}
---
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
{{- range $name, $selector := .Guarded}}
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata: {name: drover-guard-{{$name}}}
spec:
  policyName: drover-guard
  validationActions: [Deny]
  paramRef: {parameterNotFoundAction: Allow, selector: {matchExpressions: [{{$selector}}]}}
{{- end}}
---
apiVersion: v1
kind: ServiceAccount
metadata: {name: drover-kube, namespace: drover-system}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: drover-kube}
rules:
  - {apiGroups: [""], resources: [pods], verbs: [get, list, watch, create, patch, delete]}
  - {apiGroups: [""], resources: [pods/status], verbs: [patch]}
  - {apiGroups: [""], resources: [events], verbs: [create]}
  - {apiGroups: [""], resources: [nodes], verbs: [get, list]}
  - {apiGroups: [""], resources: [namespaces, persistentvolumeclaims], verbs: [get]}
  - {apiGroups: [admissionregistration.k8s.io], resources: [mutatingwebhookconfigurations], resourceNames: [drover-kube], verbs: [get, patch]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: drover-kube}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: drover-kube}
subjects: [{kind: ServiceAccount, name: drover-kube, namespace: drover-system}]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: drover-kube, namespace: drover-system}
rules:
  - {apiGroups: [""], resources: [secrets], resourceNames: [drover-kube], verbs: [get, patch]}
  - {apiGroups: [coordination.k8s.io], resources: [leases], resourceNames: [drover-kube], verbs: [get, patch]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: drover-kube, namespace: drover-system}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: drover-kube}
subjects: [{kind: ServiceAccount, name: drover-kube, namespace: drover-system}]
---
apiVersion: v1
kind: Secret # drover-kube puts the webhook's certificates here
metadata: {name: drover-kube, namespace: drover-system}
---
apiVersion: coordination.k8s.io/v1
kind: Lease
metadata: {name: drover-kube, namespace: drover-system}
---
apiVersion: v1
kind: Secret
metadata: {name: drover-client, namespace: drover-system}
stringData:
  client.yaml: {{quote .Client}}
  key: {{quote .Key}}
---
apiVersion: v1
kind: Service
metadata: {name: drover-kube, namespace: drover-system}
spec: {selector: {app: drover-kube}, ports: [{port: 443, targetPort: 8443}]}
---
apiVersion: apps/v1
kind: DaemonSet # no drain evicts it
metadata: {name: drover-kube, namespace: drover-system}
spec:
  selector: {matchLabels: {app: drover-kube}}
  template:
    metadata:
      labels: {app: drover-kube}
      annotations: {drover.dev/settings: {{quote .Digest}}} # a change restarts it
    spec:
      serviceAccountName: drover-kube
      priorityClassName: system-cluster-critical
      nodeSelector: {{quote .Nodes}}
      tolerations: [{operator: Exists, effect: NoSchedule}]
      securityContext: {runAsNonRoot: true, runAsUser: 65532, fsGroup: 65532, seccompProfile: {type: RuntimeDefault}}
      containers:
        - name: drover-kube
          image: {{quote .Image}}
          command: [/drover-kube, controller, --config, /etc/drover/client.yaml{{range .Args}}, {{quote .}}{{end}}]
          securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
          resources: {requests: {cpu: 10m, memory: 32Mi}}
          readinessProbe: {httpGet: {scheme: HTTPS, port: 8443, path: /ready}, periodSeconds: 2}
          volumeMounts:
            - {name: program, mountPath: /drover-kube, readOnly: true}
            - {name: client, mountPath: /etc/drover, readOnly: true}
      volumes:
        - {name: program, hostPath: {path: {{quote .Program}}, type: File}}
        - {name: client, secret: {secretName: drover-client, defaultMode: 0440}}
