package import Gossip
internal import Support
internal import Synchronization

/// This node's lease to fetch an object from upstream on behalf of its peers. It is renewed while the
/// instance is alive and released on deinitialization.
package final class UpstreamLease: Sendable {
    private let id: InventoryID
    private let gossip: GossipService
    private let renewal: Task<Void, Never>
    private let lost: Flag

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

    /// Whether another member now has the lease, because both were granted it while an owner was unreachable.
    package var isLost: Bool { lost.isSet.load(ordering: .relaxed) }

    deinit {
        renewal.cancel()
        gossip.release(id)
    }
}
