{{- if ne (toString .Values.mode) "head-office" }}
{{- include "edgenode.defaults" . }}
{{- $files := include "edgenode.files" . }}
{{- /* A first installation must not wait for Secrets or volumes that are created after it. */}}
{{- $checksInstall := and (or .Values.config .Values.configuration)
  (not (or .Values.secret .Values.imagePullSecrets .Values.extraVolumes .Values.extraEnv)) -}}
# Checks the new configuration with the new image before any pod is replaced. It also pulls that image while the old
# pod still serves, which lets a single machine upgrade and roll back offline.
apiVersion: v1
kind: Pod
metadata:
  # Pods are immutable, so kubectl apply needs a new name for new values.
  name: {{ .Release.Name }}-check-{{ list .Chart.Version .Values $files | toJson | sha256sum | trunc 8 }}
  namespace: {{ .Release.Namespace }}
  labels: {app.kubernetes.io/name: edgenode-check, app.kubernetes.io/instance: {{ toYaml .Release.Name }}}
  annotations:
    helm.sh/hook: {{ if $checksInstall }}pre-install,{{ end }}pre-upgrade,pre-rollback
    {{- /* Older versions of Helm do not print a hook's log, so the failed pod stays for kubectl logs. */}}
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
      {{- if semverCompare ">=3.18.0-0" .Capabilities.HelmVersion.Version }},hook-failed{{ end }}
    helm.sh/hook-output-log-policy: hook-failed
    # The ConfigMap still has the old configuration when the hook runs.
    {{- $files | nindent 4 }}
spec:
  {{- include "edgenode.pod" . | nindent 2 }}
  restartPolicy: Never
  terminationGracePeriodSeconds: 1
  {{- include "edgenode.hookPlacement" . | trim | nindent 2 }}
  containers:
    - name: check
      args: [config, check]
      {{- include "edgenode.container" . | nindent 6 }}
      resources:
        # Without requests, the check fits on a full machine and preempts no pod.
        requests: {cpu: "0", memory: "0"}
        limits: {memory: 256Mi}
      volumeMounts:
        - {name: data, mountPath: /var/lib/edgenode, readOnly: true}
        {{- include "edgenode.mounts" . | nindent 8 }}
  volumes:
    - name: configuration
      downwardAPI:
        items:
          {{- range $key, $path := include "edgenode.paths" . | fromYaml }}
          - {path: {{ $path }}, fieldRef: {fieldPath: "metadata.annotations['{{ $key }}']"}}
          {{- end }}
    {{- include "edgenode.volumes" . | nindent 4 }}
{{- end }}
