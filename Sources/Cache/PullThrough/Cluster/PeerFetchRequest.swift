import ChunkStore
import FetchPlanning
import PeerExchange
import Support

/// The parameters for requesting a body from peers.
package struct PeerFetchRequest: Sendable {
    package let ask: ContentRequest
    /// Whether the clients of this fetch may read private content under the requested name.
    let admitsPrivate: Bool
    /// The upstreams for which this node has credentials. Content from them is private, whatever peers
    /// report.
    var loginOrigins: Set<String>
    /// Peers that are known to have the body. They are asked first.
    package var holders: [PeerName] = []

    package init(ask: ContentRequest, admitsPrivate: Bool, loginOrigins: Set<String> = []) {
        (self.ask, self.admitsPrivate, self.loginOrigins) = (ask, admitsPrivate, loginOrigins)
    }
}

extension PeerClient {
    /// Chooses the source of a body, preferring its known holders until a transfer from peers has failed.
    /// - Parameter leaseTimeout: the least time to wait for a lease holder that has no bytes yet.
    func choose(
        for wanted: PeerFetchRequest, _ search: SourceSearch,
        leaseTimeout: Duration, clock: any MonotonicClock
    ) async
        -> PeerChoice
    {
        for holder in wanted.holders where !search.localZoneFailed && search.present.isEmpty {
            if let body = await body(wanted.ask, at: holder) { return .peers(body, lease: nil) }
        }
        let deadline = clock.now + leaseTimeout
        while true {
            let start = clock.now
            let choice = await choose(wanted.ask, search)
            let end = clock.now
            guard choice.leavesZoneWithoutLease, end - start >= SourceSelection.timeout, end < deadline else {
                return choice
            }
        }
    }
}

extension PeerChoice {
    fileprivate var leavesZoneWithoutLease: Bool {
        switch self {
        case .peers(let body, let lease): lease == nil && body.remoteHolder != nil
        case .upstream(let lease, _, _): lease == nil
        }
    }
}
