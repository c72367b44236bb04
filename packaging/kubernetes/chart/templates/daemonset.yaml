apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: {{ .Release.Name }}
  namespace: {{ .Release.Namespace }}
  labels: {app.kubernetes.io/name: edgenode, app.kubernetes.io/instance: {{ .Release.Name }}}
spec:
  selector:
    matchLabels: {app.kubernetes.io/name: edgenode, app.kubernetes.io/instance: {{ .Release.Name }}}
  template:
    metadata:
      labels: {app.kubernetes.io/name: edgenode, app.kubernetes.io/instance: {{ .Release.Name }}}
      annotations:
        # A configuration change triggers a rolling restart.
        checksum/configuration: {{ .Values.configuration | sha256sum }}
        prometheus.io/scrape: "true"
        prometheus.io/port: {{ .Values.port | quote }}
    spec:
      # The host's container runtime is the client, and peers on other hosts and in other zones connect to the host's address.
      hostNetwork: true
      dnsPolicy: Default
      enableServiceLinks: false
      automountServiceAccountToken: {{ .Values.keepRunningImages }}
      {{- if .Values.keepRunningImages }}
      serviceAccountName: {{ .Release.Name }}
      {{- end }}
      priorityClassName: system-node-critical
      terminationGracePeriodSeconds: 60
      nodeSelector: {{- toYaml .Values.nodeSelector | nindent 8 }}
      tolerations: {{- toYaml .Values.tolerations | nindent 8 }}
      {{- with .Values.imagePullSecrets }}
      imagePullSecrets: {{- toYaml . | nindent 8 }}
      {{- end }}
      securityContext:
        fsGroup: 65532
        seccompProfile: {type: RuntimeDefault}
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
          image: {{ .Values.image }}
          imagePullPolicy: IfNotPresent
          env:
            - {name: EDGENODE_NODE_LISTEN, value: "[::]:{{ .Values.port }}"}
            - {name: EDGENODE_CLUSTER_JOIN_TOKEN_FILE, value: /run/secrets/join/token}
            {{- if .Values.keepRunningImages }}
            - {name: EDGENODE_KEEP_KUBERNETES, value: "true"}
            {{- end }}
          ports:
            - {name: http, containerPort: {{ .Values.port }}, hostPort: {{ .Values.port }}}
            - {name: peers, containerPort: 4891, hostPort: 4891}
            - {name: gossip, containerPort: 4891, hostPort: 4891, protocol: UDP}
          # Allows time to migrate a store written by an older version.
          startupProbe:
            httpGet: {host: 127.0.0.1, path: /healthz, port: http, scheme: {{ .Values.scheme }}}
            periodSeconds: 2
            failureThreshold: 900
          livenessProbe:
            httpGet: {host: 127.0.0.1, path: /healthz, port: http, scheme: {{ .Values.scheme }}}
            periodSeconds: 20
            timeoutSeconds: 10
          readinessProbe:
            httpGet: {host: 127.0.0.1, path: /readyz, port: http, scheme: {{ .Values.scheme }}}
            periodSeconds: 10
            timeoutSeconds: 5
          resources: {{- toYaml .Values.resources | nindent 12 }}
          securityContext:
            runAsNonRoot: true
            runAsUser: 65532
            runAsGroup: 65532
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /var/lib/edgenode}
            - {name: configuration, mountPath: /etc/edgenode, readOnly: true}
            - {name: join, mountPath: /run/secrets/join, readOnly: true}
            {{- if .Values.secret }}
            - {name: secret, mountPath: /run/secrets/edgenode, readOnly: true}
            {{- end }}
      volumes:
        - name: data
          hostPath: {path: {{ .Values.folder }}, type: DirectoryOrCreate}
        - name: configuration
          configMap: {name: {{ .Release.Name }}}
        # Optional: nodes join the cluster once this Secret exists.
        - name: join
          secret: {secretName: {{ .Values.joinSecret }}, optional: true, defaultMode: 0440}
        {{- if .Values.secret }}
        - name: secret
          secret: {secretName: {{ .Values.secret }}, defaultMode: 0440}
        {{- end }}
