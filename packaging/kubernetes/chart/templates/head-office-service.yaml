{{- if eq (toString .Values.mode) "head-office" }}
{{- include "edgenode.headOffice.values" . }}
{{- $office := .Values.headOffice }}
{{- $type := include "edgenode.headOffice.serviceType" . }}
{{- $hosts := uniq (prepend $office.formerHosts $office.host) }}
{{- /* Some ingress controllers choose TLS for port 443, and could not verify the pods. */}}
{{- $port := $office.ingress.enabled | default false | ternary 80 (int $office.port) }}
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}
  {{- include "edgenode.headOffice.metadata" . | nindent 2 }}
  {{- with $office.service.annotations }}
  annotations: {{ toJson . }}
  {{- end }}
spec:
  type: {{ eq $type "Traefik" | ternary "ClusterIP" $type }}
  selector: {{ include "edgenode.labels" . }}
  ports:
    - name: http
      port: {{ $port }}
      targetPort: http
      {{- if eq $type "NodePort" }}
      nodePort: {{ $port }}
      {{- end }}
{{- if eq $type "Traefik" }}
---
# Traefik's read timeout, which ends a slow push after 60 seconds, does not apply to a connection that it passes through.
apiVersion: traefik.io/v1alpha1
kind: IngressRouteTCP
metadata:
  name: {{ .Release.Name }}
  {{- include "edgenode.headOffice.metadata" . | nindent 2 }}
spec:
  entryPoints: [websecure]
  tls: {passthrough: true}
  routes:
    {{- range $hosts }}
    - match: HostSNI(`{{ . }}`)
      services: [{name: {{ $.Release.Name }}, port: {{ $port }}}]
    {{- end }}
{{- end }}
{{- if $office.ingress.enabled }}
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: {{ .Release.Name }}
  {{- include "edgenode.headOffice.metadata" . | nindent 2 }}
  {{- /* Layers have no size limit, and a site's request can be silent for 275 seconds. */}}
  annotations: {{- merge (deepCopy ($office.ingress.annotations | default dict)) (dict
    "nginx.ingress.kubernetes.io/proxy-body-size" "0"
    "nginx.ingress.kubernetes.io/proxy-buffering" "off"
    "nginx.ingress.kubernetes.io/proxy-request-buffering" "off"
    "nginx.ingress.kubernetes.io/proxy-read-timeout" "600"
    "nginx.ingress.kubernetes.io/proxy-send-timeout" "600"
    "nginx.ingress.kubernetes.io/upstream-hash-by" "$remote_addr") | toYaml | nindent 4 }}
spec:
  {{- with $office.ingress.className }}
  ingressClassName: {{ toYaml . }}
  {{- end }}
  tls:
    - hosts: {{ toJson $hosts }}
      {{- with $office.ingress.tlsSecret }}
      secretName: {{ toYaml . }}
      {{- end }}
  rules:
    {{- range $hosts }}
    - host: {{ toYaml . }}
      http:
        paths:
          - {path: /, pathType: Prefix, backend: {service: {name: {{ $.Release.Name }}, port: {name: http}}}}
    {{- end }}
{{- end }}
{{- end }}
