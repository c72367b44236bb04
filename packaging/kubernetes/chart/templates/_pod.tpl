{{/* The parts of the node's pod. */}}

{{- define "edgenode.container" -}}
image: {{ toYaml .Values.image }}
imagePullPolicy: IfNotPresent
terminationMessagePolicy: FallbackToLogsOnError
{{- $env := .Values.extraEnv | default list }}
{{- if .Values.containerd.configure }}
  {{- $env = prepend $env (dict "name" "CONTAINERD_REPORT" "value" "/run/containerd-report/report.json") }}
{{- end }}
{{- if and .Values.containerd.enabled .Values.containerd.caDir }}
  {{- $names := list }}
  {{- range $env }}{{ $names = append $names .name }}{{ end }}
  {{- if not (has "SSL_CERT_DIR" $names) }}
    {{- $env = prepend $env (dict "name" "SSL_CERT_DIR" "value" "/run/host-ca") }}
  {{- end }}
{{- end }}
{{- $env = append $env (dict "name" "POD_IP" "valueFrom" (dict "fieldRef" (dict "fieldPath" "status.podIP"))) }}
{{- with $env }}
env: {{- toYaml . | nindent 2 }}
{{- end }}
securityContext:
  runAsNonRoot: true
  runAsUser: 65532
  runAsGroup: 65532
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
{{- end }}

{{- define "edgenode.pod" -}}
# The host's container runtime is the client, and peers on other hosts and in other zones connect to the host's address.
hostNetwork: true
dnsPolicy: Default
enableServiceLinks: false
{{- range $key, $value := pick .Values "priorityClassName" "nodeSelector" "imagePullSecrets" }}
{{- if $value }}{{ dict $key $value | toYaml | nindent 0 }}{{ end }}
{{- end }}
securityContext:
  fsGroup: 65532
  seccompProfile: {type: RuntimeDefault}
  {{- with .Values.seLinuxOptions }}
  seLinuxOptions: {{ toJson . }}
  {{- end }}
{{- end }}

{{- define "edgenode.mounts" -}}
- {name: configuration, mountPath: /etc/edgenode, readOnly: true}
{{- if .Values.joinSecret }}
- {name: join, mountPath: /run/secrets/join, readOnly: true}
{{- end }}
{{- if .Values.secret }}
- {name: secret, mountPath: /run/secrets/edgenode, readOnly: true}
{{- end }}
{{- if .Values.containerd.configure }}
- {name: containerd-report, mountPath: /run/containerd-report, readOnly: true}
{{- else if .Values.containerd.enabled }}
- {name: containerd-config, mountPath: {{ quote .Values.containerd.configDir }}, readOnly: true}
- {name: containerd-hosts, mountPath: {{ quote .Values.containerd.hostsDir }}, readOnly: true}
{{- end }}
{{- if and .Values.containerd.enabled .Values.containerd.caDir }}
- {name: host-ca, mountPath: /run/host-ca, readOnly: true}
{{- end }}
{{- with .Values.extraVolumeMounts }}{{ toYaml . | nindent 0 }}{{ end }}
{{- end }}

{{- define "edgenode.volumes" -}}
- name: data
  hostPath: {path: {{ quote .Values.folder }}, type: {{ if .Values.dedicatedVolume }}Directory{{ else }}DirectoryOrCreate{{ end }}}
{{- with .Values.joinSecret }}
- name: join
  secret: {secretName: {{ toYaml . }}, optional: true, defaultMode: 0440}
{{- end }}
{{- with .Values.secret }}
- name: secret
  secret: {secretName: {{ toYaml . }}, defaultMode: 0440}
{{- end }}
{{- /* These have no type, so that a missing directory cannot block the pod. Talos's kubelet does not even see them. */}}
{{- if .Values.containerd.configure }}
{{- range include "edgenode.sidecarMounts" . | fromYamlArray }}
- name: {{ .name }}
  hostPath: {path: {{ quote .mountPath }}}
{{- end }}
- name: containerd-report
  emptyDir: {medium: Memory}
{{- else if .Values.containerd.enabled }}
- name: containerd-config
  hostPath: {path: {{ quote .Values.containerd.configDir }}}
- name: containerd-hosts
  hostPath: {path: {{ quote .Values.containerd.hostsDir }}}
{{- end }}
{{- if and .Values.containerd.enabled .Values.containerd.caDir }}
- name: host-ca
  hostPath: {path: {{ quote .Values.containerd.caDir }}}
{{- end }}
{{- with .Values.extraVolumes }}{{ toYaml . | nindent 0 }}{{ end }}
{{- end }}
