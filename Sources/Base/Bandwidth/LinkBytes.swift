import Support

/// The bytes that cross the WAN link in both directions, which is what a carrier bills. Unlike `ReceivedBytes`,
/// they include protocol overhead.
///
/// HTTP connections to parents and upstreams count with their IP bytes, unless they fail before their
/// handshakes complete. Peers in other zones count with their TCP and UDP payload.
public final class LinkBytes: Sendable {
    public let received = LabeledCounter<TrafficSource>(
        "edgenode_link_received_bytes_total",
        "Bytes received over the WAN, including protocol overhead.",
        label: "from")
    public let sent = LabeledCounter<TrafficSource>(
        "edgenode_link_sent_bytes_total",
        "Bytes sent over the WAN, including protocol overhead.",
        label: "to")

    public init() {}

    /// The bytes in both directions.
    public var total: Int { received.total + sent.total }
}
