package import Gossip
package import Support
internal import Synchronization

/// This node's lease to fetch an object from upstream on behalf of its peers. It is renewed while the
/// instance is alive and released on deinitialization, together with the zone's place among other zones.
package final class UpstreamLease: Sendable {
    private let id: InventoryID
    private let gossip: any PeerDirectory
    private let renewal = Mutex<Task<Void, Never>?>(nil)
    private let isRefused = Atomic(false)
    private let lossHandlers = Mutex<[@Sendable () -> Void]>([])
    let cluster = Mutex<ClusterLease?>(nil)

    /// - Parameter pause: the interval between renewals.
    package init(
        _ id: InventoryID, gossip: any PeerDirectory, every pause: Duration = .milliseconds(1500),
        clock: any MonotonicClock
    ) {
        self.id = id
        self.gossip = gossip
        let task = Task.detached { [weak self] in
            await PeriodicTask.run(after: pause, clock: clock) {
                let answer = await gossip.ask(id, wantsLease: true, suspecting: nil)
                // The second owner may not know about leases that the first has granted.
                guard case .leased = answer.lease, answer.isFirstOwner else { return pause }
                self?.noteRefusal()
                return nil
            }
        }
        renewal.withLock { $0 = task }
    }

    /// Whether to follow another member: one of this zone that was granted the lease while an owner was unreachable,
    /// or one of a zone on the way to the upstream.
    package var isLost: Bool {
        isRefused.load(ordering: .relaxed) || cluster.withLock { $0 }?.place.value.isSuperseded ?? false
    }

    /// Calls `handler` once, as soon as the lease is lost. The handler must not retain the lease.
    package func onLoss(_ handler: @escaping @Sendable () -> Void) {
        lossHandlers.withLock { $0.append(handler) }
        reportLoss()
    }

    private func noteRefusal() {
        isRefused.store(true, ordering: .relaxed)
        reportLoss()
    }

    /// Calls the waiting handlers if the lease is lost.
    func reportLoss() {
        let handlers = lossHandlers.withLock { handlers -> [@Sendable () -> Void] in
            guard isLost else { return [] }
            defer { handlers = [] }
            return handlers
        }
        for handler in handlers { handler() }
    }

    /// Records the size under which other zones can follow this node, or nil if they cannot.
    package func offer(size: Int64?) {
        cluster.withLock { if let size { $0?.note(size: size) } else { $0.take()?.release() } }
    }

    deinit {
        cluster.withLock { $0 }?.release()
        renewal.withLock { $0 }?.cancel()
        gossip.release(id)
    }
}
