{{- if ne (toString .Values.mode) "head-office" }}
{{- include "edgenode.defaults" . }}
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: {{ .Release.Name }}
  namespace: {{ .Release.Namespace }}
  labels: {{ include "edgenode.labels" . }}
spec:
  selector:
    matchLabels: {{ include "edgenode.labels" . }}
  # The previous pod on a machine stays until the new one has been ready for this long.
  minReadySeconds: 5
  {{- $strategy := .Values.updateStrategy | default dict }}
  {{- $rolling := $strategy.rollingUpdate | default dict }}
  {{- if or (eq (toString $strategy.type) "OnDelete") (hasKey $rolling "maxSurge") }}
  updateStrategy: {{- toYaml $strategy | nindent 4 }}
  {{- else }}
  updateStrategy:
    type: RollingUpdate
    rollingUpdate: {maxSurge: {{ $rolling.maxUnavailable | default 1 | toJson }}, maxUnavailable: 0}
  {{- end }}
  template:
    metadata:
      labels: {{- include "edgenode.labelsWith" (list . .Values.podLabels) | nindent 8 }}
      annotations:
        # A configuration change triggers a rolling restart.
        checksum/configuration: {{ include "edgenode.files" . | sha256sum }}
        {{- merge dict (.Values.podAnnotations | default dict) (dict
          "kubectl.kubernetes.io/default-container" "edgenode"
          "prometheus.io/scrape" "true"
          "prometheus.io/port" (toString .Values.port)) | toYaml | nindent 8 }}
    spec:
      {{- include "edgenode.pod" . | nindent 6 }}
      serviceAccountName: {{ .Release.Name }}
      automountServiceAccountToken: true
      terminationGracePeriodSeconds: 60
      tolerations: {{- toYaml .Values.tolerations | nindent 8 }}
      {{- with .Values.affinity }}
      affinity: {{- toYaml . | nindent 8 }}
      {{- end }}
      initContainers:
        # The kubelet creates the data directory owned by root.
        - name: folder
          image: {{ .Values.image }}
          imagePullPolicy: IfNotPresent
          args: [data-folder, --owner, "65532"]
          securityContext:
            runAsUser: 0
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL], add: [CHOWN, DAC_READ_SEARCH]}
          volumeMounts:
            - {name: data, mountPath: /var/lib/edgenode}
      containers:
        - name: edgenode
          {{- include "edgenode.container" . | nindent 10 }}
          # Declared ports would become host ports, and keep a new pod from starting beside the previous one.
          args: [kubernetes, run-node, --daemon-set={{ .Release.Name }}]
          # Either pod on a machine may answer the other probes, so this one holds back an invalid configuration.
          startupProbe:
            exec: {command: [edgenode, config, check]}
            periodSeconds: 3
            timeoutSeconds: 60
            failureThreshold: 1000000
          livenessProbe:
            httpGet: {host: 127.0.0.1, path: /healthz, port: {{ .Values.port }}, scheme: {{ .Values.scheme }}}
            # Allows time to migrate a store written by an older version.
            initialDelaySeconds: 1800
            periodSeconds: 20
            timeoutSeconds: 10
          readinessProbe:
            httpGet: {host: 127.0.0.1, path: /readyz, port: {{ .Values.port }}, scheme: {{ .Values.scheme }}}
            # The previous pod answers until the takeover, which waits up to 10 seconds for the sidecar.
            initialDelaySeconds: {{ if .Values.containerd.configure }}13{{ else }}3{{ end }}
            periodSeconds: 5
            timeoutSeconds: 5
            failureThreshold: 6
          resources: {{- toYaml .Values.resources | nindent 12 }}
          volumeMounts:
            - {name: data, mountPath: /var/lib/edgenode}
            {{- include "edgenode.mounts" . | nindent 12 }}
        {{- if .Values.containerd.configure }}
        {{- include "edgenode.sidecar" . | nindent 8 }}
        {{- end }}
      volumes:
        - name: configuration
          configMap:
            name: {{ .Release.Name }}
            items:
              {{- range $key, $path := include "edgenode.paths" . | fromYaml }}
              - {key: {{ $key }}, path: {{ $path }}}
              {{- end }}
        {{- include "edgenode.volumes" . | nindent 8 }}
{{- end }}
