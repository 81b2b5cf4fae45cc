{{- /* Helm needs the namespace of a release before it installs anything. */ -}}
{{- if ne .Release.Namespace "drover-system" -}}
apiVersion: v1
kind: Namespace
metadata:
  name: drover-system
  labels: {pod-security.kubernetes.io/enforce: privileged} # the program is mounted from the node
{{- end}}
