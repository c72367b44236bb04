import Bandwidth
import ChunkStore
import Deflate
import HTTPFront
import PullThrough
import Routing
import Support
import Upstream

/// Every metric of the node. To add one, add a property: all of them are rendered, in this order.
public final class Metrics: MetricGroup {
    public let uptime = Gauge("edgenode_uptime_seconds", "Seconds since the process started.")
    public let ready = Gauge("edgenode_ready", "1 if the node is ready to serve, 0 otherwise.")
    public let alone = Gauge(
        "edgenode_cluster_alone",
        "1 if the node is a cluster member but runs standalone; edgenode status shows why.")

    package let problems = ProblemMetricsFamily()
    public let metadata = NodeInfoMetricsFamily()

    public let front = HTTPServerMetrics()

    public let content = ContentMetrics()
    public let deltas = DeltaMetrics()

    // Upstreams
    public let upstreams = UpstreamMetricsFamily()
    public let registries = RegistryMetricsFamily()

    package let bandwidth: BandwidthLimiter
    public let received: ReceivedBytes
    public let linkReceived: LabeledCounter<TrafficSource>
    public let linkSent: LabeledCounter<TrafficSource>
    package let toOtherZones = OtherZoneBytes()

    public let warming = WarmingMetricsFamily()
    package let added = AddedMetrics()
    package let keep = KeepMetricsFamily()
    public let webhooks = WebhookMetricsFamily()

    public let hosted = HostedMetricsFamily()

    public let peers = PeerMetricsFamily()
    public let gossip = GossipMetricsFamily()
    public let survival = SurvivalMetricsFamily()

    // Store
    public let storeBytes = Gauge("edgenode_store_bytes", "Disk space used by the store, in bytes.")
    public let storeCapacity = Gauge(
        "edgenode_store_capacity_bytes", "Store capacity in bytes; 0 if unlimited.")
    public let storeObjects = Gauge("edgenode_store_objects", "Objects in the store.")
    public let storeWritable = Gauge(
        "edgenode_store_writable", "1 if new content is cached, 0 if it is only passed through.")
    public let storeFullOfReleases = Gauge(
        "edgenode_store_full_of_hosted_images",
        "1 if hosted images, which are never evicted, fill the store or nearly fill it, 0 otherwise.")
    public let diskBytes = Gauge("edgenode_disk_bytes", "Size of the disk that the store is on.")
    public let diskFree = Gauge("edgenode_disk_free_bytes", "Free bytes on the store's disk.")
    public let imageRepositories = Gauge(
        "edgenode_image_repositories", "Repositories with at least one cached tag or digest.")
    public let imageTags = Gauge("edgenode_image_tags", "Cached image tags.")
    public let imageBytes = Gauge(
        "edgenode_image_bytes", "Bytes of cached image manifests and blobs, before deduplication.")
    public let damaged = Counter(
        "edgenode_store_damaged_total", "Objects removed because they were corrupt on disk.")
    public let deduplicated = Counter("edgenode_store_folded_total", "Objects deduplicated.")
    public let irreproducible = LabeledCounter<IrreproducibleLayer>(
        "edgenode_store_unrepeatable_layers_total",
        "Layers that cannot be deduplicated, by reason: no known compressor reproduces the bytes (encoder), "
            + "extra gzip members or trailing bytes (members), corrupt data (damaged), excessive expansion (bomb), "
            + "too many files (files), or zstd compression (zstd). Only a node that indexes chunks examines layers.",
        label: "reason")
    public let evictions = Counter("edgenode_evictions_total", "Objects evicted.")
    public let evictedBytes = Counter("edgenode_evicted_bytes_total", "Bytes freed by eviction.")

    /// - Parameter bandwidth: the limiter that counts received bytes.
    public init(bandwidth: BandwidthLimiter = BandwidthLimiter()) {
        self.bandwidth = bandwidth
        received = bandwidth.received
        linkReceived = bandwidth.link.received
        linkSent = bandwidth.link.sent
    }

    /// Returns all metrics in the Prometheus text format, version 0.0.4.
    public func render() -> String {
        var text = ""
        text.reserveCapacity(16 << 10)
        render(into: &text)
        return text
    }
}
