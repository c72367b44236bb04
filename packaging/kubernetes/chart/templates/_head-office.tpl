{{/* Completes and checks the values of the mode head-office. */}}
{{- define "edgenode.headOffice.values" }}
{{- include "edgenode.fill" (list .Values (dict "config" dict "headOffice" (dict
  "port" 443 "replicas" 1 "formerHosts" list "registry" "site" "modules" list "siteScope" "rollouts" "sites" list
  "storage" (dict "size" "50Gi") "service" dict "ingress" dict))) }}
{{- $office := .Values.headOffice }}
{{- if not $office.host }}{{ fail "mode head-office needs headOffice.host, the DNS name at which sites and CI reach it" }}{{ end }}
{{- if not .Values.secret }}{{ fail "mode head-office needs the value secret, the name of a Secret with the keys ci-token and admin-token" }}{{ end }}
{{- if $office.ingress.enabled }}
  {{- if ne ($office.service.type | default "ClusterIP") "ClusterIP" }}
    {{- fail "headOffice.ingress needs a Service of the type ClusterIP, because the pods trust the headers of a proxy; remove headOffice.service.type" }}
  {{- end }}
{{- else if without (values $office.ingress) false "" dict }}
  {{- fail "headOffice.ingress has no effect without headOffice.ingress.enabled" }}
{{- end }}
{{- if and (eq (toString $office.service.type) "NodePort") (lt (int $office.port) 1024) }}
  {{- fail "with a NodePort, headOffice.port is also the port on each machine; set it to one such as 30443" }}
{{- end }}
{{- if eq (int $office.port) 4891 }}{{ fail "headOffice.port cannot be 4891, which the pods use for each other" }}{{ end }}
{{- if and $office.restoreFrom (ne (int $office.replicas) 1) }}
  {{- fail "headOffice.restoreFrom needs headOffice.replicas=1, because a backup belongs to one node" }}
{{- end }}
{{- if and (kindIs "map" .Values.config.node) (pick .Values.config.node "listen" "name" "data_dir") }}
  {{- fail "in mode head-office, the chart sets config.node.listen, name and data_dir; for the port, use headOffice.port" }}
{{- end }}
{{- $names := list }}
{{- range $office.sites }}
  {{- if has .name $names }}{{ fail (printf "headOffice.sites has %s twice" .name) }}{{ end }}
  {{- $names = append $names .name }}
{{- end }}
{{- end }}

{{/*
Returns headOffice.service.type or its default. On K3s, Traefik has port 443 of each machine, so a second load balancer gets
no address. An upgrade keeps the Service that it finds, because another controller, such as MetalLB, may have given it one.
*/}}
{{- define "edgenode.headOffice.serviceType" }}
{{- $office := .Values.headOffice }}
{{- /* Traefik routes by the TLS server name, which a client does not send for an IP address. */}}
{{- $isRoutable := and (eq (int $office.port) 443) (not (regexMatch "^[0-9.]+$" $office.host)) }}
{{- $hasTraefik := and (contains "+k3s" .Capabilities.KubeVersion.Version) (.Capabilities.APIVersions.Has "traefik.io/v1alpha1") }}
{{- $type := "LoadBalancer" }}
{{- if $office.service.type }}
  {{- $type = $office.service.type }}
{{- else if $office.ingress.enabled }}
  {{- $type = "ClusterIP" }}
{{- else if and $hasTraefik $isRoutable }}
  {{- $present := dig "spec" "type" "" (lookup "v1" "Service" .Release.Namespace .Release.Name) }}
  {{- /* The annotations of a new Service are meant for a load balancer. */}}
  {{- if or (eq $present "ClusterIP") (and (not $present) .Release.IsInstall (not $office.service.annotations)) }}
    {{- $type = "Traefik" }}
  {{- end }}
{{- end }}
{{- if and (eq $type "Traefik") (not $isRoutable) }}
  {{- fail "headOffice.service.type=Traefik needs a DNS name in headOffice.host, and headOffice.port=443; otherwise use the type NodePort" }}
{{- end }}
{{- $type }}
{{- end }}

{{/* Refuses the values of a site. It lists those that a head office has, so that a new value is not ignored. */}}
{{- define "edgenode.headOffice.refuseOthers" }}
{{- $defaults := include "edgenode.headOffice.siteDefaults" . | fromYaml }}
{{- $others := omit .Values "mode" "headOffice" "image" "imagePullSecrets" "config" "configuration" "secret"
  "serviceMonitor" "prometheusRule" "dashboard" "resources" "nodeSelector" "tolerations" "affinity" "priorityClassName"
  "podAnnotations" "podLabels" "extraEnv" "extraVolumes" "extraVolumeMounts" "global" "enabled" }}
{{- /* The distribution is first, because other values are derived from it. */}}
{{- range $key := prepend (keys $others | sortAlpha) "distribution" }}
  {{- $value := index $others $key }}
  {{- $default := index $defaults $key }}
  {{- $given := dict $key (list $value $default) }}
  {{- if kindIs "map" $value }}
    {{- $given = dict }}
    {{- range $name, $item := $value }}
      {{- $_ := set $given (printf "%s.%s" $key $name) (list $item (index ($default | default dict) $name)) }}
    {{- end }}
  {{- end }}
  {{- range $name, $pair := $given }}
    {{- if and (first $pair) (ne (toString (first $pair)) (toString (last $pair))) }}
      {{- fail (printf "the value %s has no effect in mode head-office; remove it, and see headOffice in values.yaml" $name) }}
    {{- end }}
  {{- end }}
{{- end }}
{{- end }}

{{/* A template cannot read values.yaml. */}}
{{- define "edgenode.headOffice.siteDefaults" }}
distribution: kubeadm
keepRunningImages: true
joinSecret: edgenode-join
folder: /var/lib/edgenode
port: 4890
scheme: HTTP
nodePort: 30489
containerd: {enabled: true, configure: true, configDir: /etc/containerd, hostsDir: /etc/containerd/certs.d, caDir: /etc/ssl/certs}
{{- end }}

{{- define "edgenode.headOffice.metadata" -}}
namespace: {{ .Release.Namespace }}
labels: {{- include "edgenode.labelsWith" (list . (dict "app.kubernetes.io/component" "head-office")) | nindent 2 }}
{{- end }}

{{/* The configuration files, by their paths below /etc/edgenode. Those of the values sort after conf.d/setup.toml. */}}
{{- define "edgenode.headOffice.files" }}
{{- $config := "" }}
{{- range $section, $value := .Values.config }}
  {{- if $value }}{{ $config = printf "%s%s = %s\n" $config (toRawJson $section) (include "edgenode.toml" $value) }}{{ end }}
{{- end }}
{{- toYaml (dict
  "cluster.toml" (include "edgenode.headOffice.settings" .)
  "conf.d/values-10-configuration.toml" (.Values.configuration | default "")
  "conf.d/values-20-config.toml" $config) }}
{{- end }}

{{- define "edgenode.headOffice.settings" -}}
{{- $office := .Values.headOffice }}
{{- $hosts := list }}
{{- range prepend $office.formerHosts $office.host }}
  {{- $hosts = append $hosts (eq (int $office.port) 443 | ternary . (printf "%s:%d" . (int $office.port))) }}
{{- end -}}
[node]
listen = ["[::]:{{ int $office.port }}"]

[cluster]
kubernetes_secret = "{{ .Release.Name }}-cluster"

[registry]
hosts = {{ toJson (uniq $hosts) }}

[access]
status = "viewer"
# Behind a Service, a client from the internet can have a private address.
require_login = true
{{- if $office.ingress.enabled }}
trusted_proxies = ["10.0.0.0/8", "172.16.0.0/12", "192.168.0.0/16", "100.64.0.0/10", "fc00::/7"]
{{- end }}

[limits]
# All sites can share the address of one proxy or machine.
connections_per_address = 4096
{{ end }}

{{/* What all containers of the pod have in common. */}}
{{- define "edgenode.headOffice.container" -}}
image: {{ toYaml .Values.image }}
imagePullPolicy: IfNotPresent
terminationMessagePolicy: FallbackToLogsOnError
env:
  - {name: EDGENODE_NODE_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
  - {name: POD_IP, valueFrom: {fieldRef: {fieldPath: status.podIP}}}
  - {name: HEAD_OFFICE_REPORT, value: /run/report/report.json}
  {{- with .Values.extraEnv }}{{ toYaml . | nindent 2 }}{{ end }}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
volumeMounts:
  - {name: data, mountPath: /var/lib/edgenode}
  - {name: setup, mountPath: /etc/edgenode/conf.d}
  {{- range $path, $_ := include "edgenode.headOffice.files" . | fromYaml }}
  - {name: configuration, mountPath: /etc/edgenode/{{ $path }}, subPath: {{ base $path }}, readOnly: true}
  {{- end }}
  - {name: values, mountPath: /run/values, readOnly: true}
  - {name: secret, mountPath: /run/secrets/edgenode, readOnly: true}
  - {name: report, mountPath: /run/report}
  - {name: temporary, mountPath: /var/tmp}
  {{- with .Values.extraVolumeMounts }}{{ toYaml . | nindent 2 }}{{ end }}
{{- end }}

{{- define "edgenode.headOffice.notes" }}
{{- include "edgenode.headOffice.values" . }}
{{- $kubectl := printf "kubectl -n %s" .Release.Namespace }}
{{- $exec := printf "%s exec sts/%s -- edgenode" $kubectl .Release.Name -}}
Point the DNS name {{ .Values.headOffice.host }} at the address that this shows:

{{ if eq (include "edgenode.headOffice.serviceType" .) "Traefik" }}  kubectl get service --all-namespaces -l app.kubernetes.io/name=traefik
{{- else }}  {{ $kubectl }} get {{ if .Values.headOffice.ingress.enabled }}ingress{{ else }}service{{ end }} {{ .Release.Name }}
{{- end }}

Wait for the pods, and then check the head office:

  {{ $kubectl }} rollout status sts/{{ .Release.Name }}
  {{ $exec }} status
{{ if not .Values.headOffice.ingress.enabled }}
The CA for CI:

  {{ $exec }} tls show --ca
{{ end }}
The Secret with which a site in headOffice.sites joins:

  {{ $exec }} kubernetes join-secret SITE

A site that you remove from the values keeps its access until you run:

  {{ $exec }} site remove SITE
{{- end }}
