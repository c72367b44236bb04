{{- if eq (toString .Values.mode) "head-office" }}
{{- include "edgenode.headOffice.values" . }}
{{- include "edgenode.headOffice.refuseOthers" . }}
{{- $office := .Values.headOffice }}
{{- $port := int $office.port }}
{{- $files := include "edgenode.headOffice.files" . }}
{{- $sites := list }}
{{- range $office.sites }}
  {{- $sites = append $sites (dict
    "name" .name "labels" (.labels | default dict) "timeZone" (.timeZone | default nil)
    "secretKey" (.secretKey | default (printf "site-%s" .name))) }}
{{- end }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ .Release.Name }}
  {{- include "edgenode.headOffice.metadata" . | nindent 2 }}
data:
  {{- range $path, $text := fromYaml $files }}
  {{- dict (base $path) $text | toYaml | nindent 2 }}
  {{- end }}
---
# The pods apply this without a restart.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ .Release.Name }}-values
  {{- include "edgenode.headOffice.metadata" . | nindent 2 }}
data:
  values.json: {{ dict "replicas" (int $office.replicas) "sites" $sites | toJson | toYaml | nindent 4 }}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ .Release.Name }}
  {{- include "edgenode.headOffice.metadata" . | nindent 2 }}
spec:
  replicas: {{ int $office.replicas }}
  serviceName: {{ .Release.Name }}
  # Neither pod depends on the other for its start. Updates still replace one at a time.
  podManagementPolicy: Parallel
  selector:
    matchLabels: {{ include "edgenode.labels" . }}
  template:
    metadata:
      labels: {{- include "edgenode.labelsWith" (list . .Values.podLabels) | nindent 8 }}
      annotations:
        checksum/configuration: {{ sha256sum $files }}
        {{- merge dict (.Values.podAnnotations | default dict) (dict "kubectl.kubernetes.io/default-container" "edgenode") | toYaml | nindent 8 }}
    spec:
      serviceAccountName: {{ .Release.Name }}
      enableServiceLinks: false
      terminationGracePeriodSeconds: 60
      {{- range $key, $value := pick .Values "nodeSelector" "imagePullSecrets" }}
      {{- if $value }}{{ dict $key $value | toYaml | nindent 6 }}{{ end }}
      {{- end }}
      {{- /* The defaults of these two values suit only a DaemonSet. */}}
      {{- if and .Values.priorityClassName (ne .Values.priorityClassName "system-node-critical") }}
      priorityClassName: {{ toYaml .Values.priorityClassName }}
      {{- end }}
      {{- with without (.Values.tolerations | default list) (dict "operator" "Exists") }}
      tolerations: {{ toJson . }}
      {{- end }}
      {{- $apart := dict "topologyKey" "kubernetes.io/hostname" "labelSelector" (dict "matchLabels" (include "edgenode.labels" . | fromYaml)) }}
      {{- $affinity := deepCopy (.Values.affinity | default dict) }}
      {{- if and (gt (int $office.replicas) 1) (not (hasKey $affinity "podAntiAffinity")) }}
        {{- $_ := set $affinity "podAntiAffinity" (dict "requiredDuringSchedulingIgnoredDuringExecution" (list $apart)) }}
      {{- end }}
      {{- with $affinity }}
      affinity: {{- toYaml . | nindent 8 }}
      {{- end }}
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        # Otherwise the kubelet visits every file of the store at each start.
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
        {{- if lt $port 1024 }}
        # The node listens on the public port, which its tokens and messages name.
        sysctls: [{name: net.ipv4.ip_unprivileged_port_start, value: {{ quote $port }}}]
        {{- end }}
      initContainers:
        {{- with $office.restoreFrom }}
        - name: restore
          args: [restore, {{ quote . }}]
          {{- include "edgenode.headOffice.container" $ | nindent 10 }}
          resources: {{ toJson $.Values.resources }}
        {{- end }}
        - name: prepare
          args:
            - kubernetes
            - prepare-head-office
            - --keys-secret={{ .Release.Name }}-keys
            {{- /* Both are always named, so that scaling does not reissue the CA. */}}
            - --pod={{ .Release.Name }}-0
            - --pod={{ .Release.Name }}-1
            - --replicas={{ int $office.replicas }}
            {{- range uniq (prepend $office.formerHosts $office.host) }}
            - --name={{ . }}
            {{- end }}
            - --registry={{ $office.registry }}
            - --site-scope={{ $office.siteScope }}
            {{- range $office.modules }}
            - {{ printf "--modules=%s" . | quote }}
            {{- else }}
            - --no-modules
            {{- end }}
          {{- include "edgenode.headOffice.container" . | nindent 10 }}
          resources: {{ toJson .Values.resources }}
      containers:
        - name: edgenode
          {{- include "edgenode.headOffice.container" . | nindent 10 }}
          ports:
            - {name: http, containerPort: {{ $port }}}
            - {name: peers, containerPort: 4891}
            - {name: gossip, containerPort: 4891, protocol: UDP}
          # Allows time to migrate a store written by an older version.
          startupProbe:
            httpGet: {path: /healthz, port: http, scheme: HTTPS}
            periodSeconds: 2
            timeoutSeconds: 5
            failureThreshold: 900
          livenessProbe:
            httpGet: {path: /healthz, port: http, scheme: HTTPS}
            periodSeconds: 20
            timeoutSeconds: 10
          readinessProbe:
            httpGet: {path: /readyz, port: http, scheme: HTTPS}
            periodSeconds: 10
            timeoutSeconds: 5
          resources: {{ toJson .Values.resources }}
        - name: sync
          args: [kubernetes, sync-head-office]
          {{- include "edgenode.headOffice.container" . | nindent 10 }}
          # A pod with a new volume gets no requests until it has the inventory.
          startupProbe:
            exec: {command: [edgenode, kubernetes, sync-head-office, --probe]}
            periodSeconds: 3
            timeoutSeconds: 20
            failureThreshold: 1200
          resources: {requests: {cpu: 10m, memory: 32Mi}, limits: {memory: 256Mi}}
      volumes:
        - {name: configuration, configMap: {name: {{ .Release.Name }}}}
        - {name: values, configMap: {name: {{ .Release.Name }}-values}}
        - {name: secret, secret: {secretName: {{ toYaml .Values.secret }}, defaultMode: 0440}}
        # Each new pod writes conf.d/setup.toml from the values.
        - {name: setup, emptyDir: {medium: Memory}}
        - {name: report, emptyDir: {medium: Memory}}
        # A backup in a bucket passes each blob through a temporary file.
        - {name: temporary, emptyDir: {}}
        {{- with .Values.extraVolumes }}{{ toYaml . | nindent 8 }}{{ end }}
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        {{- with $office.storage.className }}
        storageClassName: {{ toYaml . }}
        {{- end }}
        resources: {requests: {storage: {{ quote $office.storage.size }}}}
{{- if gt (int $office.replicas) 1 }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ .Release.Name }}
  {{- include "edgenode.headOffice.metadata" . | nindent 2 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{ include "edgenode.labels" . }}
{{- end }}
{{- else if or (.Values.headOffice | default dict).host (.Values.headOffice | default dict).sites }}
{{- fail "headOffice has no effect in mode site; set mode=head-office" }}
{{- end }}
