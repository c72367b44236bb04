# For kubectl apply. Generated from the Helm chart by packaging/kubernetes/render.sh; use the chart to change settings.
apiVersion: v1
kind: Namespace
metadata:
  name: edgenode
  labels:
    # The pods use the host network and a hostPath volume.
    pod-security.kubernetes.io/enforce: privileged
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: edgenode
  namespace: edgenode
  labels: {app.kubernetes.io/name: edgenode, app.kubernetes.io/instance: edgenode}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: edgenode
  namespace: edgenode
  labels: {app.kubernetes.io/name: edgenode, app.kubernetes.io/instance: edgenode}
data:
  cluster.toml: |
    [store]
    # The kubelet removes images at 85% disk usage and evicts pods soon after.
    reserved_free = "20%"
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: edgenode-edgenode
  labels: {app.kubernetes.io/name: edgenode, app.kubernetes.io/instance: edgenode}
rules:
  - {apiGroups: [""], resources: [pods, nodes], verbs: [list, watch]}
  - {apiGroups: [apps], resources: [deployments, statefulsets, daemonsets], verbs: [list, watch]}
  - {apiGroups: [batch], resources: [cronjobs], verbs: [list, watch]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: edgenode-edgenode
  labels: {app.kubernetes.io/name: edgenode, app.kubernetes.io/instance: edgenode}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: edgenode-edgenode}
subjects:
  - {kind: ServiceAccount, name: edgenode, namespace: edgenode}
---
# Routes each pod to the edgenode on its own host.
apiVersion: v1
kind: Service
metadata:
  name: edgenode
  namespace: edgenode
  labels: {app.kubernetes.io/name: edgenode, app.kubernetes.io/instance: edgenode}
spec:
  selector: {app.kubernetes.io/name: edgenode, app.kubernetes.io/instance: edgenode}
  internalTrafficPolicy: Local
  ports: [{name: http, port: 4890, targetPort: http}]
---
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: edgenode
  namespace: edgenode
  labels: {app.kubernetes.io/name: edgenode, app.kubernetes.io/instance: edgenode}
spec:
  selector:
    matchLabels: {app.kubernetes.io/name: edgenode, app.kubernetes.io/instance: edgenode}
  template:
    metadata:
      labels: {app.kubernetes.io/name: edgenode, app.kubernetes.io/instance: edgenode}
      annotations:
        # A configuration change triggers a rolling restart.
        checksum/configuration: 98c2ad2b6130d51b0ca3cb1f8ac6a2b07347925c6019cfdf7d1a16258ec7db53
        prometheus.io/scrape: "true"
        prometheus.io/port: "4890"
    spec:
      # The host's container runtime is the client, and peers on other hosts and in other zones connect to the host's address.
      hostNetwork: true
      dnsPolicy: Default
      enableServiceLinks: false
      automountServiceAccountToken: true
      serviceAccountName: edgenode
      priorityClassName: system-node-critical
      terminationGracePeriodSeconds: 60
      nodeSelector:
        kubernetes.io/os: linux
      tolerations:
        - operator: Exists
      securityContext:
        fsGroup: 65532
        seccompProfile: {type: RuntimeDefault}
      initContainers:
        # The kubelet creates the data directory owned by root.
        - name: folder
          image: localhost/edgenode:0.3.0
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
          image: localhost/edgenode:0.3.0
          imagePullPolicy: IfNotPresent
          env:
            - {name: EDGENODE_NODE_LISTEN, value: "[::]:4890"}
            - {name: EDGENODE_CLUSTER_JOIN_TOKEN_FILE, value: /run/secrets/join/token}
            - {name: EDGENODE_KEEP_KUBERNETES, value: "true"}
          ports:
            - {name: http, containerPort: 4890, hostPort: 4890}
            - {name: peers, containerPort: 4891, hostPort: 4891}
            - {name: gossip, containerPort: 4891, hostPort: 4891, protocol: UDP}
          # Allows time to migrate a store written by an older version.
          startupProbe:
            httpGet: {host: 127.0.0.1, path: /healthz, port: http, scheme: HTTP}
            periodSeconds: 2
            failureThreshold: 900
          livenessProbe:
            httpGet: {host: 127.0.0.1, path: /healthz, port: http, scheme: HTTP}
            periodSeconds: 20
            timeoutSeconds: 10
          readinessProbe:
            httpGet: {host: 127.0.0.1, path: /readyz, port: http, scheme: HTTP}
            periodSeconds: 10
            timeoutSeconds: 5
          resources:
            limits:
              memory: 1Gi
            requests:
              cpu: 50m
              memory: 128Mi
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
      volumes:
        - name: data
          hostPath: {path: /var/lib/edgenode, type: DirectoryOrCreate}
        - name: configuration
          configMap: {name: edgenode}
        # Optional: nodes join the cluster once this Secret exists.
        - name: join
          secret: {secretName: edgenode-join, optional: true, defaultMode: 0440}
