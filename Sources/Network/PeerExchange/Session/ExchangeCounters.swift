package import Bandwidth
package import Gossip
internal import Support
internal import Synchronization

/// Traffic counters for each peer, for metrics and status.
package final class ExchangeCounters: Sendable {
    package struct Peer: Hashable, Sendable {
        /// The content bytes received from the peer, and those sent to it.
        package var bytesIn: UInt64 = 0
        package var bytesOut: UInt64 = 0
        package var calls: UInt64 = 0
        package var failures: UInt64 = 0
        /// The number of times that the peer sent bad data.
        package var badDataCount: UInt64 = 0
        package var lastBadData: String?

        package init() {}
    }

    private struct State {
        var peers: [NodeID: Peer] = [:]
        var handshakesRefused: UInt64 = 0
        var firstMessagesDropped: UInt64 = 0
    }

    private let state = Mutex(State())
    private let link: LinkBytes?

    /// - Parameter link: receives the bytes of the connections to other zones.
    package init(link: LinkBytes? = nil) { self.link = link }

    package var peers: [NodeID: Peer] { state.withLock { $0.peers } }
    /// The numbers of rejected handshakes, and of first messages dropped without a response.
    package var refused: (handshakes: UInt64, firstMessages: UInt64) {
        state.withLock { ($0.handshakesRefused, $0.firstMessagesDropped) }
    }

    package func count(_ node: NodeID, _ change: (inout Peer) -> Void) {
        state.withLock { state in
            guard state.peers[node] != nil || state.peers.count < 16_384 else { return }
            change(&state.peers[node, default: Peer()])
        }
    }

    func receivedFromOtherZone(_ count: Int) { link?.received.add(.otherZone, count) }
    func sentToOtherZone(_ count: Int) { link?.sent.add(.otherZone, count) }
    func handshakeRefused() { state.withLock { $0.handshakesRefused += 1 } }
    func firstMessageDropped() { state.withLock { $0.firstMessagesDropped += 1 } }
}
