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
{{.Policies}}---
{{.RBAC}}---
apiVersion: v1
kind: Secret # drover-kube puts the webhook's certificates here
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
