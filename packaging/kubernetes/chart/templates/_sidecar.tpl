{{/*
The defaults that the value `distribution` selects (docs/kubernetes.md).
minimumFree is above the kubelet's eviction threshold: 15% by default, 5% on K3s and RKE2, and 1 GiB on MicroK8s.
*/}}
{{- define "edgenode.distribution" }}
{{- $name := .Values.distribution }}
{{- if has $name (list "k3s" "rke2") }}
configDir: /var/lib/rancher/{{ $name }}/agent/etc/containerd
hostsDir: /var/lib/rancher/{{ $name }}/agent/etc/containerd/certs.d
# The usual place of the CA files that registries.yaml names.
extraDirs: [/etc/rancher/{{ $name }}]
minimumFree: 10%
{{- else if eq $name "k0s" }}
configDir: /etc/k0s
hostsDir: /etc/k0s/containerd.d/certs.d
minimumFree: 16%
{{- else if eq $name "microk8s" }}
configDir: /var/snap/microk8s/current/args
hostsDir: /var/snap/microk8s/current/args/certs.d
minimumFree: 10%
{{- else if eq $name "talos" }}
configDir: /etc/cri
hostsDir: /etc/cri/conf.d/hosts
minimumFree: 16%
{{- else }}
configDir: /etc/containerd
hostsDir: /etc/containerd/certs.d
minimumFree: 16%
{{- end }}
{{- end }}

{{/* The sidecar's host directories. Each has the same path in the container, because containerd's files name them. */}}
{{- define "edgenode.sidecarMounts" }}
{{- $values := .Values.containerd }}
{{- $root := clean $values.configDir }}
{{- $hosts := clean $values.hostsDir }}
{{- /* Each refresh of the snap points the link `current` to a new copy, which a mount would not follow. */}}
{{- $isSnap := hasPrefix "/var/snap/microk8s/" $root }}
{{- if $isSnap }}{{ $root = "/var/snap/microk8s" }}{{ end }}
{{- /* A distribution may delete the hosts directory, which only a mount of its parent survives. */}}
{{- $coversHosts := and (hasPrefix (print $root "/") (print $hosts "/")) (not (has $root (list "/etc/containerd" "/etc/cri" "/etc/k0s"))) }}
- name: containerd-config
  mountPath: {{ quote $root }}
  readOnly: {{ not (or $coversHosts (eq $root $hosts)) }}
  {{- if $isSnap }}
  # The volumes of other pods are mounted below it, and must not stay in use.
  mountPropagation: HostToContainer
  {{- end }}
{{- if not (or $coversHosts (eq $root $hosts)) }}
- {name: containerd-hosts, mountPath: {{ quote $hosts }}}
{{- end }}
{{- $others := concat (list $values.caDir) ((include "edgenode.distribution" . | fromYaml).extraDirs | default list) ($values.extraDirs | default list) }}
{{- $seen := list $root $hosts }}
{{- range compact $others }}
{{- if not (has (clean .) $seen) }}
- {name: containerd-extra-{{ sub (len $seen) 1 }}, mountPath: {{ quote (clean .) }}, readOnly: true}
{{- $seen = append $seen (clean .) }}
{{- end }}
{{- end }}
{{- end }}

{{/*
Keeps the mirrors in containerd's hosts.toml files (Sources/Node/kubernetes.md#the-sidecar). It is an ordinary container: a
native sidecar needs Kubernetes 1.29, and the node would not start while it fails.
*/}}
{{- define "edgenode.sidecar" -}}
- name: containerd
  image: {{ toYaml .Values.image }}
  imagePullPolicy: IfNotPresent
  terminationMessagePolicy: FallbackToLogsOnError
  args:
    - kubernetes
    - watch-containerd
    - --daemon-set={{ .Release.Name }}
    - --config-dir={{ .Values.containerd.configDir }}
    - --hosts-dir={{ .Values.containerd.hostsDir }}
    - --mirror={{ lower .Values.scheme }}://127.0.0.1:{{ .Values.port }}
    {{- if .Values.nodePort }}
    - --mirror={{ lower .Values.scheme }}://$(HOST_IP):{{ .Values.nodePort }}
    {{- end }}
    {{- with .Values.containerd.caKey }}
    {{- if or (not $.Values.secret) (ne $.Values.scheme "HTTPS") }}{{ fail "containerd.caKey needs the values secret and scheme=HTTPS" }}{{ end }}
    - --ca=/run/secrets/edgenode/{{ . }}
    {{- end }}
  env:
    - {name: HOST_IP, valueFrom: {fieldRef: {fieldPath: status.hostIP}}}
  # The pod is not ready until containerd can use the node. Later problems do not take it out of service.
  startupProbe:
    exec: {command: [edgenode, kubernetes, check-containerd]}
    periodSeconds: 3
    timeoutSeconds: 10
    failureThreshold: 100000000
  resources:
    requests: {cpu: 5m, memory: 16Mi}
    limits: {memory: 128Mi}
  securityContext:
    runAsUser: 0
    allowPrivilegeEscalation: false
    readOnlyRootFilesystem: true
    capabilities: {drop: [ALL], add: [CHOWN, DAC_OVERRIDE]}
  volumeMounts:
    {{- include "edgenode.sidecarMounts" . | fromYamlArray | toYaml | nindent 4 }}
    - {name: containerd-report, mountPath: /run/containerd-report}
    {{- if .Values.containerd.caKey }}
    - {name: secret, mountPath: /run/secrets/edgenode, readOnly: true}
    {{- end }}
{{- end }}
