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
# The first pod fills this Secret, and every pod joins the cluster with it.
apiVersion: v1
kind: Secret
metadata:
  name: edgenode-cluster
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
  cluster.toml: ""
  config.toml: |
    "cluster" = {"join_token_file" = "/run/secrets/join/token"}
    "keep" = {"kubernetes" = true}
    "node" = {"listen" = ["[::]:4890"]}
  defaults.toml: |-
    [cluster]
    kubernetes_secret = "edgenode-cluster"
  
    [access]
    # containerd sends pull secrets through the NodePort too.
    plaintext_registry_credentials = true
  
    [registry]
    # imagePullPolicy: Always must see the latest push.
    fresh_for = "0s"
    # The sidecar's copy of /var/lib/rancher/k3s/agent/etc/containerd/certs.d, which the node's user may not be allowed to read.
    containerd_hosts = "/run/containerd-report/hosts"
  
    [store]
    # By default, the kubelet removes images when less than 15% of the disk is free. It evicts pods below minimum_free.
    reserved_free = "20%"
    guaranteed_size = "10%"
    minimum_free = "10%"
  
    [keep]
    reuse_credentials = true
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
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: edgenode
  namespace: edgenode
  labels: {app.kubernetes.io/name: edgenode, app.kubernetes.io/instance: edgenode}
rules:
  - {apiGroups: [""], resources: [secrets], resourceNames: [edgenode-cluster], verbs: [get, patch]}
  - {apiGroups: [""], resources: [pods], verbs: [list]}
  # A terminating pod tells an uninstall from a restart with these.
  - {apiGroups: [apps], resources: [daemonsets], resourceNames: ["edgenode"], verbs: [watch]}
  - {apiGroups: [""], resources: [namespaces], resourceNames: ["edgenode"], verbs: [get]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: edgenode
  namespace: edgenode
  labels: {app.kubernetes.io/name: edgenode, app.kubernetes.io/instance: edgenode}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: edgenode}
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
  # During an upgrade, a machine has two pods with one address, and kube-proxy may consider only the one that is not ready.
  publishNotReadyAddresses: true
  ports: [{name: http, port: 4890, targetPort: 4890}]
---
# containerd's second mirror, which reaches any ready pod.
apiVersion: v1
kind: Service
metadata:
  name: edgenode-fallback
  namespace: edgenode
  labels: {app.kubernetes.io/name: edgenode, app.kubernetes.io/instance: edgenode}
spec:
  type: NodePort
  selector: {app.kubernetes.io/name: edgenode, app.kubernetes.io/instance: edgenode}
  # Clients outside the cluster keep their source address, which access rules depend on. kube-proxy still routes a
  # machine's own connections to all ready pods.
  externalTrafficPolicy: Local
  ipFamilyPolicy: PreferDualStack
  # The port's name differs from the first Service's, so that the ServiceMonitor scrapes each pod once.
  ports: [{name: mirror, port: 4890, targetPort: 4890, nodePort: 30489}]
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
  # The previous pod on a machine stays until the new one has been ready for this long.
  minReadySeconds: 5
  updateStrategy:
    type: RollingUpdate
    rollingUpdate: {maxSurge: 1, maxUnavailable: 0}
  template:
    metadata:
      labels:
        app.kubernetes.io/instance: edgenode
        app.kubernetes.io/name: edgenode
      annotations:
        # A configuration change triggers a rolling restart.
        checksum/configuration: 2273a824bfe29bcc1447136e55e1d810559acaac79df56c1099fb4dcc2a9332f
        kubectl.kubernetes.io/default-container: edgenode
        prometheus.io/port: "4890"
        prometheus.io/scrape: "true"
    spec:
      # The host's container runtime is the client, and peers on other hosts and in other zones connect to the host's address.
      hostNetwork: true
      dnsPolicy: Default
      enableServiceLinks: false
      nodeSelector:
        kubernetes.io/os: linux
      priorityClassName: system-node-critical
      securityContext:
        fsGroup: 65532
        seccompProfile: {type: RuntimeDefault}
      serviceAccountName: edgenode
      automountServiceAccountToken: true
      terminationGracePeriodSeconds: 60
      tolerations:
        - operator: Exists
      initContainers:
        # The kubelet creates the data directory owned by root.
        - name: folder
          image: localhost/edgenode:0.7.0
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
          image: localhost/edgenode:0.7.0
          imagePullPolicy: IfNotPresent
          terminationMessagePolicy: FallbackToLogsOnError
          env:
            - name: SSL_CERT_DIR
              value: /run/host-ca
            - name: CONTAINERD_REPORT
              value: /run/containerd-report/report.json
            - name: POD_IP
              valueFrom:
                fieldRef:
                  fieldPath: status.podIP
          securityContext:
            runAsNonRoot: true
            runAsUser: 65532
            runAsGroup: 65532
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          # Declared ports would become host ports, and keep a new pod from starting beside the previous one.
          args: [kubernetes, run-node, --daemon-set=edgenode]
          # Either pod on a machine may answer the other probes, so this one holds back an invalid configuration.
          startupProbe:
            exec: {command: [edgenode, config, check]}
            periodSeconds: 3
            timeoutSeconds: 60
            failureThreshold: 1000000
          livenessProbe:
            httpGet: {host: 127.0.0.1, path: /healthz, port: 4890, scheme: HTTP}
            # Allows time to migrate a store written by an older version.
            initialDelaySeconds: 1800
            periodSeconds: 20
            timeoutSeconds: 10
          readinessProbe:
            httpGet: {host: 127.0.0.1, path: /readyz, port: 4890, scheme: HTTP}
            # The previous pod answers until the takeover, which waits up to 10 seconds for the sidecar.
            initialDelaySeconds: 13
            periodSeconds: 5
            timeoutSeconds: 5
            failureThreshold: 6
          resources:
            limits:
              memory: 1Gi
            requests:
              cpu: 50m
              memory: 128Mi
          volumeMounts:
            - {name: data, mountPath: /var/lib/edgenode}
            - {name: configuration, mountPath: /etc/edgenode, readOnly: true}
            - {name: join, mountPath: /run/secrets/join, readOnly: true}
            - {name: containerd-report, mountPath: /run/containerd-report, readOnly: true}
            - {name: host-ca, mountPath: /run/host-ca, readOnly: true}
        - name: containerd
          image: localhost/edgenode:0.7.0
          imagePullPolicy: IfNotPresent
          terminationMessagePolicy: FallbackToLogsOnError
          args:
            - kubernetes
            - watch-containerd
            - --daemon-set=edgenode
            - --config-dir=/var/lib/rancher/k3s/agent/etc/containerd
            - --hosts-dir=/var/lib/rancher/k3s/agent/etc/containerd/certs.d
            - --mirror=http://127.0.0.1:4890
            - --mirror=http://$(HOST_IP):30489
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
            - mountPath: /var/lib/rancher/k3s/agent/etc/containerd
              name: containerd-config
              readOnly: false
            - mountPath: /etc/ssl/certs
              name: containerd-extra-1
              readOnly: true
            - mountPath: /etc/rancher/k3s
              name: containerd-extra-2
              readOnly: true
            - {name: containerd-report, mountPath: /run/containerd-report}
      volumes:
        - name: configuration
          configMap:
            name: edgenode
            items:
              - {key: cluster.toml, path: conf.d/10-configuration.toml}
              - {key: config.toml, path: conf.d/20-config.toml}
              - {key: defaults.toml, path: cluster.toml}
        - name: data
          hostPath: {path: "/var/lib/edgenode", type: DirectoryOrCreate}
        - name: join
          secret: {secretName: edgenode-join, optional: true, defaultMode: 0440}
        - name: containerd-config
          hostPath: {path: "/var/lib/rancher/k3s/agent/etc/containerd"}
        - name: containerd-extra-1
          hostPath: {path: "/etc/ssl/certs"}
        - name: containerd-extra-2
          hostPath: {path: "/etc/rancher/k3s"}
        - name: containerd-report
          emptyDir: {medium: Memory}
        - name: host-ca
          hostPath: {path: "/etc/ssl/certs"}
