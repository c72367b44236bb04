import Support

/// The source from which this node received content. Traffic from upstreams, nodes in other zones and a
/// parent crosses the WAN link.
public enum TrafficSource: Int, MetricLabel {
    /// A peer in the same zone.
    case neighbour
    /// A peer in another zone.
    case otherZone
    /// The node through which this one reaches its upstreams.
    case parent
    /// A module proxy, a checksum database or a registry.
    case upstream

    /// Whether traffic from this source crosses the WAN link.
    public var isOverWAN: Bool { self != .neighbour }
}

/// Received content bytes by source.
public typealias ReceivedBytes = LabeledCounter<TrafficSource>

extension LabeledCounter<TrafficSource> {
    /// The number of bytes received over the WAN link.
    public var overWAN: Int { TrafficSource.allCases.reduce(0) { $0 + ($1.isOverWAN ? value($1) : 0) } }
}
