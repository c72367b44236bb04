import Gossip
import Support

/// The client listeners of this node's peers. A peer is asked again when its record or address changes.
struct MemberAddresses: Sendable {
    /// A version of a peer's record, and the address at which the peer responds.
    struct Sighting: Sendable, Equatable {
        let key: NodeID
        /// A peer can respond at a new address before it notices the change. Its incarnation increases once it does.
        let incarnation: Incarnation
        let endpoint: Endpoint
    }

    private struct Entry: Sendable {
        let sighting: Sighting
        /// Nil once the peer has sent its address and its voucher.
        var retry: ContinuousClock.Instant?
        var lacksVoucher = false
        var backoff = Backoff(initial: .seconds(1), maximum: .seconds(600))
    }

    /// By key. The last address of a peer that is down or was removed stays.
    private(set) var addresses: [String: String] = [:]
    private var entries: [NodeID: Entry] = [:]

    /// Returns those of the peers that should be asked now.
    /// - Parameter needsAddresses: whether to repeat a question whose answer has lacked only the address.
    func due(among peers: [Sighting], needsAddresses: Bool, at now: ContinuousClock.Instant) -> [Sighting] {
        peers.filter { peer in
            guard let entry = entries[peer.key], entry.sighting == peer else { return true }
            guard needsAddresses || entry.lacksVoucher else { return false }
            return entry.retry.map { $0 <= now } ?? false
        }
    }

    /// - Parameter reply: nil if the peer has not answered.
    mutating func record(
        _ reply: PeerClientQuery.Reply?, from peer: Sighting, at now: ContinuousClock.Instant
    ) {
        var entry = Entry(sighting: peer)
        if let earlier = entries[peer.key], earlier.sighting == peer { entry = earlier }
        entry.lacksVoucher = reply.map { $0.canVouch == true && $0.voucher == nil } ?? true
        entry.retry = reply?.address == nil || entry.lacksVoucher ? now + entry.backoff.next() : nil
        entries[peer.key] = entry
        if let reply { addresses["\(peer.key)"] = reply.address }
    }

    /// Forgets all peers but those with these keys.
    mutating func keep(only keys: Set<String>) {
        addresses = addresses.filter { keys.contains($0.key) }
        entries = entries.filter { keys.contains("\($0.key)") }
    }
}
