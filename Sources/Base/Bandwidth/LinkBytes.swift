import Support

/// The IP bytes of the node's HTTP connections to parents and upstreams, which is what a carrier bills. Unlike
/// `ReceivedBytes`, they include headers, TLS, acknowledgments and retransmissions.
///
/// Connections that fail before their handshakes complete and traffic between peers are not counted.
public final class LinkBytes: Sendable {
    public let received = LabeledCounter<TrafficSource>(
        "edgenode_link_received_bytes_total",
        "IP bytes received on HTTP connections to parents and upstreams, including all protocol overhead.",
        label: "from")
    public let sent = LabeledCounter<TrafficSource>(
        "edgenode_link_sent_bytes_total",
        "IP bytes sent on HTTP connections to parents and upstreams, including all protocol overhead.",
        label: "to")

    public init() {}

    /// The bytes in both directions.
    public var total: Int { received.total + sent.total }
}
