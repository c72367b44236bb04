import Support

/// Metrics for content fetched from upstream.
public final class ContentMetrics: MetricGroup {
    public let inFlight = Gauge("edgenode_ingests_in_flight", "Objects being fetched.")
    public let unverified = Counter(
        "edgenode_unverified_total", "Objects served before a checksum database could verify them.")
    public let stale = Counter("edgenode_stale_total", "Stale responses served while upstream was down.")
    public let earlyRanges = Counter(
        "edgenode_early_ranges_total", "Ranges served before the whole object was verified.")
    public let mismatches = Counter(
        "edgenode_mismatches_total", "Objects discarded because of a digest or checksum mismatch.")
    public let outpaced = Counter(
        "edgenode_peers_outpaced_total",
        "Downloads for which the bucket, a parent or an upstream replaced much slower peers.")
    public let readAhead = Counter(
        "edgenode_read_ahead_bytes_total",
        "Bytes of module files fetched before a client's request.")
    public let readAheadUsed = Counter(
        "edgenode_read_ahead_used_bytes_total", "Bytes that were read ahead and then requested by a client.")
    public let copiesReceived = Counter(
        "edgenode_copies_received_total", "Cached items that this node stored as copies for its zone.")
    public let copyBytesReceived = Counter(
        "edgenode_copies_received_bytes_total", "Bytes of the items that this node stored as copies.")
    public let copiesSent = Counter(
        "edgenode_copies_sent_total", "Cached items that peers copied from this node.")
    public let copyBytesSent = Counter(
        "edgenode_copies_sent_bytes_total", "Bytes of the items that peers copied from this node.")
    public let copyOffers = Counter(
        "edgenode_copy_offers_total", "Batches of copies that this node offered to peers.")

    public init() {}
}
