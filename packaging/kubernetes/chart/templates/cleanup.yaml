{{- include "edgenode.defaults" . }}
{{- /* Takes (list ROOT WEIGHT). */}}
{{- define "edgenode.cleanupMetadata" -}}
{{- $release := (first .).Release -}}
name: {{ $release.Name }}-cleanup
namespace: {{ $release.Namespace }}
labels: {app.kubernetes.io/name: edgenode-cleanup, app.kubernetes.io/instance: {{ toYaml $release.Name }}}
annotations:
  helm.sh/hook: post-delete
  helm.sh/hook-weight: {{ quote (last .) }}
  helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded,hook-failed
{{- end }}
{{- /* Takes (list ROOT USER CAPABILITIES). */}}
{{- define "edgenode.cleanupContainer" -}}
image: {{ toYaml (first .).Values.image }}
imagePullPolicy: IfNotPresent
resources: {requests: {cpu: "0", memory: "0"}, limits: {memory: 256Mi}}
securityContext:
  runAsUser: {{ index . 1 }}
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL], add: {{ toJson (last .) }}}
{{- end }}
{{- if ne (toString .Values.mode) "head-office" }}
{{- $name := printf "%s-cleanup" .Release.Name }}
{{- $labels := dict "app.kubernetes.io/name" "edgenode-cleanup" "app.kubernetes.io/instance" .Release.Name }}
apiVersion: v1
kind: ServiceAccount
metadata: {{- include "edgenode.cleanupMetadata" (list . 0) | nindent 2 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {{- include "edgenode.cleanupMetadata" (list . 0) | nindent 2 }}
rules:
  - {apiGroups: [apps], resources: [daemonsets], resourceNames: [{{ quote .Release.Name }}], verbs: [get]}
  - {apiGroups: [apps], resources: [daemonsets], resourceNames: [{{ $name }}], verbs: [get, patch]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {{- include "edgenode.cleanupMetadata" (list . 1) | nindent 2 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }}}
subjects:
  - {kind: ServiceAccount, name: {{ $name }}, namespace: {{ .Release.Namespace }}}
---
# Restores each machine. It has no pods until the Job below removes the selector edgenode/cleanup.
apiVersion: apps/v1
kind: DaemonSet
metadata: {{- include "edgenode.cleanupMetadata" (list . 1) | nindent 2 }}
spec:
  selector:
    matchLabels: {{ toJson $labels }}
  template:
    metadata:
      labels: {{ toJson $labels }}
    spec:
      {{- merge (dict "nodeSelector" (dict "edgenode/cleanup" "pending")) (include "edgenode.pod" . | fromYaml) | toYaml | nindent 6 }}
      automountServiceAccountToken: false
      terminationGracePeriodSeconds: 1
      tolerations: {{ toJson .Values.tolerations }}
      {{- with (.Values.affinity | default dict).nodeAffinity }}
      affinity: {nodeAffinity: {{ toJson . }}}
      {{- end }}
      initContainers:
        {{- if .Values.containerd.enabled }}
        - name: restore
          args:
            - kubernetes
            - restore-containerd
            - --hosts-dir={{ .Values.containerd.hostsDir }}
            - --mirror=http://127.0.0.1:{{ .Values.port }}
            - --mirror=https://127.0.0.1:{{ .Values.port }}
          {{- include "edgenode.cleanupContainer" (list . 0 (list "CHOWN" "DAC_OVERRIDE")) | nindent 10 }}
          volumeMounts:
            - {name: containerd-hosts, mountPath: {{ quote .Values.containerd.hostsDir }}}
        {{- end }}
        - name: root-key
          args: [kubernetes, remove-root-key]
          {{- include "edgenode.cleanupContainer" (list . 65532 list) | nindent 10 }}
          volumeMounts:
            - {name: data, mountPath: /var/lib/edgenode}
      containers:
        - name: done
          args: [kubernetes, cleanup, --idle]
          {{- include "edgenode.cleanupContainer" (list . 65532 list) | nindent 10 }}
      volumes:
        - name: data
          hostPath: {path: {{ quote .Values.folder }}}
        {{- if .Values.containerd.enabled }}
        - name: containerd-hosts
          hostPath: {path: {{ quote .Values.containerd.hostsDir }}, type: DirectoryOrCreate}
        {{- end }}
---
# Does nothing while the release's DaemonSet exists.
apiVersion: batch/v1
kind: Job
metadata: {{- include "edgenode.cleanupMetadata" (list . 2) | nindent 2 }}
spec:
  backoffLimit: 2
  activeDeadlineSeconds: 180
  ttlSecondsAfterFinished: 30
  template:
    spec:
      {{- include "edgenode.pod" . | nindent 6 }}
      serviceAccountName: {{ $name }}
      restartPolicy: Never
      terminationGracePeriodSeconds: 1
      {{- include "edgenode.hookPlacement" . | trim | nindent 6 }}
      containers:
        - name: cleanup
          args: [kubernetes, cleanup, --release={{ .Release.Name }}]
          {{- include "edgenode.cleanupContainer" (list . 65532 list) | nindent 10 }}
{{- end }}
