import Support
import Synchronization

/// Renders the current counters for the traffic between this node and each of its peers.
public final class PeerMetricsFamily: Metric {
    /// The maximum number of peers with series, so that a large cluster does not overload the metrics server.
    static let maximumPeers = 64

    /// A wrapper type, because a bare closure in a mutex gains another thunk on every access.
    private struct Source: Sendable {
        let counts: @Sendable () -> [NodeStatus.Peer]
    }

    private let told = Mutex<Source?>(nil)

    public init() {}

    /// Sets the source of the counters, which is called whenever metrics are rendered.
    public func set(_ source: @escaping @Sendable () -> [NodeStatus.Peer]) {
        told.withLock { $0 = Source(counts: source) }
    }

    public func render(into text: inout String) {
        guard let source = told.withLock({ $0 }) else { return }
        let peers = source.counts().prefix(Self.maximumPeers)
        func series(_ name: String, _ help: String, _ kind: String, _ value: (NodeStatus.Peer) -> String) {
            MetricText.head(name, help, kind: kind, into: &text)
            for peer in peers {
                text += "\(name){peer=\"\(MetricText.escaped(peer.node))\"} \(value(peer))\n"
            }
        }
        MetricText.head(
            "edgenode_peer_info", "Always 1; the labels give each peer's name and zone.",
            kind: "gauge",
            into: &text)
        for peer in peers {
            let labels = [("peer", peer.node), ("name", peer.name ?? ""), ("zone", peer.zone)]
                .map { "\($0)=\"\(MetricText.escaped($1))\"" }
            text += "edgenode_peer_info{\(labels.joined(separator: ","))} 1\n"
        }
        series("edgenode_peer_up", "1 while a peer is alive, by peer.", "gauge") {
            $0.state == "alive" ? "1" : "0"
        }
        series("edgenode_peer_objects", "Objects that a peer reports storing, by peer.", "gauge") {
            String($0.objects)
        }
        series("edgenode_peer_received_bytes_total", "Content bytes received from a peer.", "counter") {
            String($0.receivedBytes)
        }
        series("edgenode_peer_sent_bytes_total", "Content bytes sent to a peer.", "counter") {
            String($0.sentBytes)
        }
        series(
            "edgenode_peer_lies_total", "Responses from a peer that failed verification.",
            "counter"
        ) { String($0.badDataCount) }
    }
}
