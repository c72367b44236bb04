{{- if ne (toString .Values.mode) "head-office" }}
# The first pod fills this Secret, and every pod joins the cluster with it.
apiVersion: v1
kind: Secret
metadata:
  name: {{ .Release.Name }}-cluster
  namespace: {{ .Release.Namespace }}
  labels: {{ include "edgenode.labels" . }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ .Release.Name }}
  namespace: {{ .Release.Namespace }}
  labels: {{ include "edgenode.labels" . }}
rules:
  - {apiGroups: [""], resources: [secrets], resourceNames: [{{ .Release.Name }}-cluster], verbs: [get, patch]}
  - {apiGroups: [""], resources: [pods], verbs: [list]}
  # A terminating pod tells an uninstall from a restart with these.
  - {apiGroups: [apps], resources: [daemonsets], resourceNames: [{{ quote .Release.Name }}], verbs: [watch]}
  - {apiGroups: [""], resources: [namespaces], resourceNames: [{{ quote .Release.Namespace }}], verbs: [get]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ .Release.Name }}
  namespace: {{ .Release.Namespace }}
  labels: {{ include "edgenode.labels" . }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ .Release.Name }}}
subjects:
  - {kind: ServiceAccount, name: {{ .Release.Name }}, namespace: {{ .Release.Namespace }}}
{{- end }}
