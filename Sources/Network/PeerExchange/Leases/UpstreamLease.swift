package import Gossip
internal import Support
internal import Synchronization

/// This node's lease to fetch an object from upstream on behalf of its peers. It is renewed while the
/// instance is alive and released on deinitialization, together with the zone's place among other zones.
package final class UpstreamLease: Sendable {
    private let id: InventoryID
    private let gossip: GossipService
    private let renewal: Task<Void, Never>
    private let lost: Flag
    let cluster = Mutex<ClusterLease?>(nil)

    private final class Flag: Sendable {
        let isSet = Atomic(false)
    }

    /// - Parameter pause: the interval between renewals.
    package init(
        _ id: InventoryID, gossip: GossipService, every pause: Duration = .milliseconds(1500)
    ) {
        let lost = Flag()
        self.id = id
        self.gossip = gossip
        self.lost = lost
        renewal = Task.detached {
            await PeriodicTask.run(after: pause) {
                let answer = await gossip.ask(id, wantsLease: true)
                // The second owner may not know about leases that the first has granted.
                guard case .leased = answer.lease, answer.isFirstOwner else { return pause }
                lost.isSet.store(true, ordering: .relaxed)
                return nil
            }
        }
    }

    /// Whether to follow another member: one of this zone that was granted the lease while an owner was unreachable,
    /// or one of a zone on the way to the upstream.
    package var isLost: Bool {
        lost.isSet.load(ordering: .relaxed) || cluster.withLock { $0 }?.place.value.isSuperseded ?? false
    }

    /// Records the size under which other zones can follow this node, or nil if they cannot.
    package func offer(size: Int64?) {
        cluster.withLock { if let size { $0?.note(size: size) } else { $0.take()?.release() } }
    }

    deinit {
        cluster.withLock { $0 }?.release()
        renewal.cancel()
        gossip.release(id)
    }
}
