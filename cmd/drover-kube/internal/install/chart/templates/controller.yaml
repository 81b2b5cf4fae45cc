{{- if eq (not .Values.key) (not .Values.existingSecret)}}{{fail "set either existingSecret or key"}}{{end -}}
{{- if eq (print .Values.existingSecret) "drover-client" "drover-kube"}}{{fail "existingSecret names a Secret of the chart: give yours another name"}}{{end -}}
{{- $client := toJson (dict "coordinators" .Values.coordinators "authority" .Values.authority "identity" "/etc/drover/key") -}}
apiVersion: v1
kind: Secret # drover-kube puts the webhook's certificates here
metadata: {name: drover-kube, namespace: drover-system}
---
apiVersion: v1
kind: Secret
metadata: {name: drover-client, namespace: drover-system}
data:
  client.yaml: "{{b64enc $client}}"
  {{- with .Values.key}}
  key: "{{b64enc .}}"
  {{- end}}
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
      annotations:
        drover.dev/settings: "{{print $client .Values.key .Chart.AppVersion | sha256sum | printf "%.16s"}}" # a change restarts it
        prometheus.io/scrape: "true"
        prometheus.io/port: "8080"
        prometheus.io/path: /metrics
    spec:
      serviceAccountName: drover-kube
      priorityClassName: system-cluster-critical
      nodeSelector: {{toJson (or .Values.nodes (dict "kubernetes.io/os" "linux"))}}
      tolerations: [{operator: Exists, effect: NoSchedule}]
      securityContext: {runAsNonRoot: true, runAsUser: 65532, fsGroup: 65532, seccompProfile: {type: RuntimeDefault}}
      containers:
        - name: drover-kube
          image: {{toJson .Values.image}}
          command: [/drover-kube, controller, --config, /etc/drover/client.yaml, "--parallel={{toJson .Values.parallel}}", "--certificate-life={{.Values.certificateLife}}"]
          ports: [{name: metrics, containerPort: 8080}]
          securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
          resources: {requests: {cpu: 10m, memory: 32Mi}}
          readinessProbe: {httpGet: {scheme: HTTPS, port: 8443, path: /ready}, periodSeconds: 2}
          volumeMounts:
            - {name: program, mountPath: /drover-kube, readOnly: true}
            - {name: config, mountPath: /etc/drover, readOnly: true}
      volumes:
        - {name: program, hostPath: {path: {{toJson .Values.program}}, type: File}}
        - name: config
          projected:
            defaultMode: 0440
            sources:
              - secret: {name: drover-client, items: [{key: client.yaml, path: client.yaml}]}
              - secret: {name: {{toJson (or .Values.existingSecret "drover-client")}}, items: [{key: key, path: key}]}
