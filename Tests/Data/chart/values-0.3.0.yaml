# The image built by `make image`, or its name in your registry.
image: localhost/edgenode:0.3.0
imagePullSecrets: []

# The data directory on each host.
folder: /var/lib/edgenode

# The host port for clients. Set scheme to HTTPS if the configuration turns plain HTTP off.
port: 4890
scheme: HTTP

# The contents of cluster.toml. The chart sets node.listen.
configuration: |
  [store]
  # The kubelet removes images at 85% disk usage and evicts pods soon after.
  reserved_free = "20%"

# Fetch and pin the images of all pods and workloads. This grants the nodes read access to those objects.
keepRunningImages: true

# A Secret whose `token` key contains a reusable join token. All nodes use it to join the same cluster.
joinSecret: edgenode-join

# An optional Secret, mounted at /run/secrets/edgenode, with files that the configuration refers to.
secret: ""

resources:
  requests: {cpu: 50m, memory: 128Mi}
  limits: {memory: 1Gi}

nodeSelector: {kubernetes.io/os: linux}
# Run on every host, including the control plane.
tolerations: [{operator: Exists}]
