# `site` runs a node on each machine. `head-office` runs the head office of a fleet; see `headOffice` below.
mode: site

# The image built by `make image`, or its name in your registry.
image: localhost/edgenode:0.7.0
# Pull secrets for that image, such as [{name: corp}]. They also count as pullSecrets.
imagePullSecrets: []

# Settings from cluster.example.toml as YAML, such as {bandwidth: {rate: 20 Mbit/s}}. They merge with the chart's defaults.
config: {}
# Settings as TOML text. They merge in the same way, and `config` takes precedence.
configuration: ""
# An optional Secret, mounted at /run/secrets/edgenode, with files that the configuration refers to.
secret: ""

# Fetch and pin the images of all pods and workloads. This grants the nodes read access to those objects.
keepRunningImages: true
# Pull secrets for fetching those images, each as NAME (in the release's namespace) or NAMESPACE/NAME.
pullSecrets: []

# An optional Secret whose `token` key contains a token from `edgenode site add` or `edgenode cluster invite --reusable`.
joinSecret: edgenode-join

# The data directory on each host.
folder: /var/lib/edgenode
# Set to true if `folder` is on a file system of its own. The directory must exist, and the store may fill the volume.
dedicatedVolume: false

# The host port for clients. Set scheme to HTTPS if the configuration turns plain HTTP off.
port: 4890
scheme: HTTP
# The NodePort through which a machine pulls while its own pod is down. 0 disables it.
nodePort: 30489

# kubeadm, k3s, rke2, k0s, microk8s or talos. It selects containerd's directories and the disk space to leave free.
distribution: kubeadm

containerd:
  # Set to false to mount none of containerd's directories, for example with CRI-O.
  enabled: true
  # Set to false to write the mirror settings yourself.
  configure: true
  # The host directory that contains config.toml or containerd.toml. The default depends on `distribution`.
  configDir: ""
  # The registry config_path in that file. The default depends on `distribution`.
  hostsDir: ""
  # Other host directories that containerd's settings refer to: imported files, registry CAs, or /etc/docker/certs.d.
  extraDirs: []
  # With scheme HTTPS: the key in `secret` of the CA with which containerd verifies the NodePort.
  caKey: ""
  # The host directory with the CA bundle that containerd trusts, or "" for none. The bundle must not be a link to
  # another directory: use /etc/pki/ca-trust/extracted/pem on RHEL, and /var/lib/ca-certificates on SUSE.
  caDir: /etc/ssl/certs

# The SELinux label of the pod. Where containerd enforces SELinux, as with RKE2 on RHEL, set {type: spc_t}, because the
# default type may not write to the host's directories.
seLinuxOptions: {}

# These two need the Prometheus Operator. Add the labels that your Prometheus selects.
serviceMonitor:
  enabled: false
  labels: {}
  # Additional fields of the endpoint, such as interval, tlsConfig or authorization.
  endpoint: {}
prometheusRule:
  enabled: false
  labels: {}
# A ConfigMap for Grafana's dashboard sidecar.
dashboard:
  enabled: false
  labels: {grafana_dashboard: "1"}

resources:
  requests: {cpu: 50m, memory: 128Mi}
  limits: {memory: 1Gi}

nodeSelector: {kubernetes.io/os: linux}
# Run on every host, including the control plane.
tolerations: [{operator: Exists}]
affinity: {}
priorityClassName: system-node-critical
# A new pod starts beside the previous one, on rollingUpdate.maxUnavailable machines at a time (default: 1).
# With rollingUpdate.maxSurge=0, the previous pod stops first.
updateStrategy: {}
podAnnotations: {}
podLabels: {}

# These apply to the node's container.
extraEnv: []
extraVolumes: []
extraVolumeMounts: []

# Only for `mode: head-office`, which also needs `secret`, with the keys ci-token and admin-token. That mode refuses the values
# that concern a site's machines, and does not use the defaults of tolerations and priorityClassName.
headOffice:
  # The DNS name and the port at which sites and CI reach the head office.
  host: ""
  port: 443
  # After a change of `host`: the names that sites and image references still use.
  formerHosts: []
  # 1 or 2. Two pods run on different machines, and each stores every push.
  replicas: 1
  # Each is {name: shop-oslo}, and may have labels, timeZone and secretKey, the key in `secret` from which its token is
  # derived (by default site-NAME). Removing a site from this list does not end its access.
  sites: []
  # Like the options of `edgenode setup`.
  registry: site
  modules: []
  siteScope: rollouts
  # Kubernetes does not allow a later change of these two.
  storage:
    size: 50Gi
    className: ""
  service:
    # LoadBalancer, NodePort, ClusterIP, or Traefik, which is ClusterIP with a route that passes TLS through Traefik.
    # The default is LoadBalancer, ClusterIP with an Ingress, and Traefik for a new installation on K3s.
    type: ""
    annotations: {}
  # The Ingress terminates TLS with a certificate that the sites' systems trust.
  ingress:
    enabled: false
    className: ""
    tlsSecret: ""
    annotations: {}
  # A backup to restore before the node starts, such as s3://backups/office. Remove it afterwards.
  restoreFrom: ""
