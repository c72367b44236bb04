import Gossip
import Support
import Synchronization

/// Renders the cluster's current counters for gossip traffic over UDP and for rejected input.
public final class GossipMetricsFamily: Metric {
    public struct Counts: Sendable {
        public var gossip: GossipCounters
        /// The number of TCP handshakes that were refused, and of first messages that were dropped without a
        /// response.
        public var refusedHandshakes: UInt64
        public var droppedFirstMessages: UInt64
        /// The number of keys that two machines share, including this node's key.
        public var sharedKeys: Int

        public init(
            gossip: GossipCounters, refusedHandshakes: UInt64, droppedFirstMessages: UInt64,
            sharedKeys: Int = 0
        ) {
            self.sharedKeys = sharedKeys
            self.gossip = gossip
            self.refusedHandshakes = refusedHandshakes
            self.droppedFirstMessages = droppedFirstMessages
        }
    }

    /// A wrapper type, because a bare closure in a mutex gains another thunk on every access.
    private struct Source: Sendable {
        let counts: @Sendable () -> Counts
    }

    private let told = Mutex<Source?>(nil)

    public init() {}

    /// Sets the source of the counters, which is called whenever metrics are rendered.
    public func set(_ source: @escaping @Sendable () -> Counts) {
        told.withLock { $0 = Source(counts: source) }
    }

    public func render(into text: inout String) {
        guard let counts = told.withLock({ $0 })?.counts() else { return }
        func series(_ name: String, _ help: String, _ values: [(labels: String, value: UInt64)]) {
            MetricText.head(name, help, kind: "counter", into: &text)
            for (labels, value) in values { text += "\(name)\(labels) \(value)\n" }
        }
        let name = "edgenode_peer_shared_keys"
        MetricText.head(
            name, "Node keys in use by more than one machine, usually after cloning a machine.",
            kind: "gauge", into: &text)
        text += "\(name) \(counts.sharedKeys)\n"
        let (gossip, drops) = (counts.gossip, counts.gossip.drops)
        series(
            "edgenode_gossip_datagrams_total", "Gossip datagrams, by direction.",
            [
                (#"{direction="in"}"#, gossip.datagramsIn), (#"{direction="out"}"#, gossip.datagramsOut),
            ])
        series(
            "edgenode_gossip_bytes_total",
            "Gossip payload bytes, excluding UDP and IP headers, by direction.",
            [(#"{direction="in"}"#, gossip.bytesIn), (#"{direction="out"}"#, gossip.bytesOut)])
        series(
            "edgenode_gossip_send_failures_total",
            "Gossip datagrams that the operating system failed to send.",
            [("", gossip.sendFailures)])
        series(
            "edgenode_gossip_dropped_datagrams_total",
            "Received gossip datagrams that were dropped, by reason: undecodable (malformed), unknown sender (strange), "
                + "duplicate or too old (replayed), sender has left or is revoked or blocked (refused), "
                + "over the rate limit (flooding), or failed authentication (forged).",
            [
                (#"{reason="malformed"}"#, drops.malformed), (#"{reason="strange"}"#, drops.strange),
                (#"{reason="replayed"}"#, drops.replayed), (#"{reason="refused"}"#, drops.refused),
                (#"{reason="flooding"}"#, drops.flooding), (#"{reason="forged"}"#, drops.forged),
            ])
        series(
            "edgenode_peer_refused_handshakes_total",
            "Handshakes from non-members, rejected with a reason (refused) or dropped without a response (none).",
            [
                (#"{answer="refused"}"#, counts.refusedHandshakes),
                (#"{answer="none"}"#, counts.droppedFirstMessages),
            ])
    }
}
