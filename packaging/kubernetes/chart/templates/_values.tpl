{{/*
Adds missing defaults to .Values. `helm upgrade --reuse-values` ignores the new chart's values.yaml, so each
non-empty default that an earlier chart lacks is repeated here. Include this before reading such a value.
*/}}
{{- define "edgenode.defaults" }}
{{- include "edgenode.fill" (list .Values (dict
  "distribution" "kubeadm"
  "nodePort" 30489
  "priorityClassName" "system-node-critical"
  "pullSecrets" list
  "config" dict
  "containerd" (dict "enabled" true "configure" true "caDir" "/etc/ssl/certs")
  "serviceMonitor" dict
  "prometheusRule" dict
  "dashboard" (dict "labels" (dict "grafana_dashboard" "1")))) }}
{{- if not .Values.containerd.enabled }}{{ $_ := set .Values.containerd "configure" false }}{{ end }}
{{- $containerd := .Values.containerd }}
{{- /* These were the defaults of 0.4.0, which --reuse-values passes on as if the user had set them. */}}
{{- if eq ($containerd.configDir | default "") "/etc/containerd" }}
  {{- $_ := set $containerd "configDir" "" }}
  {{- if eq ($containerd.hostsDir | default "") "/etc/containerd/certs.d" }}{{ $_ := set $containerd "hostsDir" "" }}{{ end }}
{{- end }}
{{- range $key, $default := pick (include "edgenode.distribution" . | fromYaml) "configDir" "hostsDir" }}
  {{- $_ := set $containerd $key (index $containerd $key | default $default) }}
{{- end }}
{{- end }}

{{/* Takes (list TARGET DEFAULTS). Unlike `merge`, it preserves false, 0 and "" in the target. */}}
{{- define "edgenode.fill" }}
{{- $target := first . }}
{{- range $key, $default := last . }}
  {{- $value := index $target $key }}
  {{- if kindIs "invalid" $value }}
    {{- $_ := set $target $key $default }}
  {{- else if and (kindIs "map" $value) (kindIs "map" $default) }}
    {{- include "edgenode.fill" (list $value $default) }}
  {{- end }}
{{- end }}
{{- end }}

{{- define "edgenode.labels" -}}
{app.kubernetes.io/name: edgenode, app.kubernetes.io/instance: {{ toYaml .Release.Name }}}
{{- end }}

{{/* Takes (list ROOT LABELS), and returns the chart's labels together with the given ones. */}}
{{- define "edgenode.labelsWith" }}
{{- merge (include "edgenode.labels" (first .) | fromYaml) (last . | default dict) | toYaml }}
{{- end }}
