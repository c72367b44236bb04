{{- if ne (toString .Values.mode) "head-office" }}
{{- /* Lets [keep] read exactly the pull secrets that the values name. */}}
{{- include "edgenode.defaults" . }}
{{- if .Values.keepRunningImages }}
{{- $references := .Values.pullSecrets | default list }}
{{- range .Values.imagePullSecrets }}
{{- $references = append $references .name }}
{{- end }}
{{- $namespaces := dict }}
{{- range $references }}
{{- $namespace := contains "/" . | ternary (dir .) $.Release.Namespace }}
{{- $_ := set $namespaces $namespace (append (get $namespaces $namespace | default list) (base .)) }}
{{- end }}
{{- $role := printf "%s-%s-pull-secrets" .Release.Namespace .Release.Name }}
{{- range $namespace, $names := $namespaces }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ $role }}
  namespace: {{ $namespace | quote }}
  labels: {{ include "edgenode.labels" $ }}
rules:
  - {apiGroups: [""], resources: [secrets], resourceNames: {{ $names | uniq | toJson }}, verbs: [get]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ $role }}
  namespace: {{ $namespace | quote }}
  labels: {{ include "edgenode.labels" $ }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $role }}}
subjects:
  - {kind: ServiceAccount, name: {{ $.Release.Name | quote }}, namespace: {{ $.Release.Namespace | quote }}}
{{- end }}
{{- end }}
{{- end }}
