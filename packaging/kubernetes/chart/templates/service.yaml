{{- if ne (toString .Values.mode) "head-office" }}
{{- include "edgenode.defaults" . }}
# Routes each pod to the edgenode on its own host.
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}
  namespace: {{ .Release.Namespace }}
  labels: {{ include "edgenode.labels" . }}
spec:
  selector: {{ include "edgenode.labels" . }}
  internalTrafficPolicy: Local
  # During an upgrade, a machine has two pods with one address, and kube-proxy may consider only the one that is not ready.
  publishNotReadyAddresses: true
  ports: [{name: http, port: {{ .Values.port }}, targetPort: {{ .Values.port }}}]
{{- if .Values.nodePort }}
---
# containerd's second mirror, which reaches any ready pod.
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}-fallback
  namespace: {{ .Release.Namespace }}
  labels: {{ include "edgenode.labels" . }}
spec:
  type: NodePort
  selector: {{ include "edgenode.labels" . }}
  # Clients outside the cluster keep their source address, which access rules depend on. kube-proxy still routes a
  # machine's own connections to all ready pods.
  externalTrafficPolicy: Local
  ipFamilyPolicy: PreferDualStack
  # The port's name differs from the first Service's, so that the ServiceMonitor scrapes each pod once.
  ports: [{name: mirror, port: {{ .Values.port }}, targetPort: {{ .Values.port }}, nodePort: {{ .Values.nodePort }}}]
{{- end }}
{{- end }}
