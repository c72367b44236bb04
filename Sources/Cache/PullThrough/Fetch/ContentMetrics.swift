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

    public init() {}
}
