{{/* The chart's defaults. The node merges the values `configuration` and `config` into them as drop-in files. */}}
{{- define "edgenode.defaultSettings" -}}
[cluster]
kubernetes_secret = "{{ .Release.Name }}-cluster"
{{- if and .Values.nodePort (eq .Values.scheme "HTTP") }}

[access]
# containerd sends pull secrets through the NodePort too.
plaintext_registry_credentials = true
{{- end }}

[registry]
# imagePullPolicy: Always must see the latest push.
fresh_for = "0s"
{{- if .Values.containerd.configure }}
# The sidecar's copy of {{ .Values.containerd.hostsDir }}, which the node's user may not be allowed to read.
containerd_hosts = "/run/containerd-report/hosts"
{{- else if .Values.containerd.enabled }}
containerd_hosts = {{ quote .Values.containerd.hostsDir }}
{{- end }}

[store]
{{- if .Values.dedicatedVolume }}
reserved_free = "5%"
{{- else }}
# By default, the kubelet removes images when less than 15% of the disk is free. It evicts pods below minimum_free.
reserved_free = "20%"
guaranteed_size = "10%"
minimum_free = {{ (include "edgenode.distribution" . | fromYaml).minimumFree | quote }}
{{- end }}
{{- if .Values.keepRunningImages }}

[keep]
reuse_credentials = true
{{- end }}
{{- end }}

{{/* The value `config`, and the settings that follow from other values. */}}
{{- define "edgenode.settings" }}
{{- $config := deepCopy .Values.config }}
{{- if and (kindIs "map" $config.node) (hasKey $config.node "listen") }}
  {{- fail "config.node.listen is not supported, because the probes and Services must match it; set the value `port` instead" }}
{{- end }}
{{- $derived := dict "node" (dict "listen" (list (printf "[::]:%d" (int .Values.port)))) "keep" dict }}
{{- if .Values.joinSecret }}{{ $_ := set $derived "cluster" (dict "join_token_file" "/run/secrets/join/token") }}{{ end }}
{{- if .Values.keepRunningImages }}{{ $_ := set $derived.keep "kubernetes" true }}{{ end }}
{{- $secrets := list }}
{{- range .Values.pullSecrets }}
  {{- $secrets = append $secrets (contains "/" . | ternary . (printf "%s/%s" $.Release.Namespace .)) }}
{{- end }}
{{- range .Values.imagePullSecrets }}{{ $secrets = append $secrets (printf "%s/%s" $.Release.Namespace .name) }}{{ end }}
{{- if and $secrets .Values.keepRunningImages }}{{ $_ := set $derived.keep "pull_secrets" (uniq $secrets) }}{{ end }}
{{- include "edgenode.fill" (list $config $derived) }}
{{- range $section, $value := $config }}
  {{- if $value }}{{ printf "%s = %s\n" (toRawJson $section) (include "edgenode.toml" $value) }}{{ end }}
{{- end }}
{{- end }}

{{/* Formats an inline TOML value, omitting null keys. Helm's toToml writes the integers of a values file as floats. */}}
{{- define "edgenode.toml" }}
{{- $items := list }}
{{- if kindIs "map" . }}
  {{- range $key, $value := . }}
    {{- if not (kindIs "invalid" $value) }}
      {{- $items = append $items (printf "%s = %s" (toRawJson $key) (include "edgenode.toml" $value)) }}
    {{- end }}
  {{- end }}
  {{- printf "{%s}" (join ", " $items) }}
{{- else if kindIs "slice" . }}
  {{- range . }}{{ $items = append $items (include "edgenode.toml" .) }}{{ end }}
  {{- printf "[%s]" (join ", " $items) }}
{{- else }}
  {{- toRawJson . }}
{{- end }}
{{- end }}

{{/*
The ConfigMap's data. `configuration` has the key cluster.toml because the pods of an earlier chart read that key
until a rolling update replaces them.
*/}}
{{- define "edgenode.files" }}
{{- toYaml (dict
  "defaults.toml" (include "edgenode.defaultSettings" .)
  "cluster.toml" (.Values.configuration | default "")
  "config.toml" (include "edgenode.settings" .)) }}
{{- end }}

{{/* The path of each key below /etc/edgenode. */}}
{{- define "edgenode.paths" }}
defaults.toml: cluster.toml
cluster.toml: conf.d/10-configuration.toml
config.toml: conf.d/20-config.toml
{{- end }}
