import Synchronization

/// The lease under which a download fetches from outside its zone, so that peers wait for this node.
final class HeldLease: Sendable {
    private struct State {
        var lease: (any PeerLease)?
        var isWatched = false
        /// Tells the loss of this lease from that of an earlier one.
        var number = 0
    }

    private let state = Mutex(State())

    var current: (any PeerLease)? { state.withLock { $0.lease } }

    /// Passes the lease to the caller.
    func take() -> (any PeerLease)? { replace(with: nil) }

    /// - Returns: the previous lease, which ends when it is released.
    @discardableResult
    func replace(with lease: (any PeerLease)?) -> (any PeerLease)? {
        state.withLock { state in
            defer { state = State(lease: lease, number: state.number + 1) }
            return state.lease
        }
    }

    /// Makes the loss of the current lease an event of the download.
    func reportLoss(to download: Download) {
        let (lease, number) = state.withLock { state in
            defer { state.isWatched = true }
            return (state.isWatched ? nil : state.lease, state.number)
        }
        lease?.onLoss { [weak self, weak download] in
            if self?.state.withLock({ $0.number }) == number { download?.handle(.leaseLost) }
        }
    }
}
