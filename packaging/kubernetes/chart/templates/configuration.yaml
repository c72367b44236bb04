{{- if ne (toString .Values.mode) "head-office" }}
{{- include "edgenode.defaults" . }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ .Release.Name }}
  namespace: {{ .Release.Namespace }}
  labels: {{ include "edgenode.labels" . }}
data: {{- include "edgenode.files" . | nindent 2 }}
{{- end }}
