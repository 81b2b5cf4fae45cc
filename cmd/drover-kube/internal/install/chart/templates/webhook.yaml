# drover-kube sets caBundle. An upgrade keeps it, because it is not named here.
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingWebhookConfiguration # it changes nothing, but must answer before the policies do
metadata: {name: drover-kube}
webhooks:
{{- range $name, $strict := dict "evictions" false "only" true}}
  - name: {{$name}}.drover.dev
    admissionReviewVersions: [v1]
    sideEffects: NoneOnDryRun
    timeoutSeconds: 10
    failurePolicy: {{if $strict}}Fail{{else}}Ignore{{end}}
    namespaceSelector: {matchExpressions: [{key: drover.dev/live, operator: {{if $strict}}In{{else}}NotIn{{end}}, values: [only]}]}
    rules: [{apiGroups: [""], apiVersions: [v1], operations: [CREATE], resources: [pods/eviction]}]
    clientConfig: {service: {namespace: drover-system, name: drover-kube, path: /evictions}}
{{- end}}
