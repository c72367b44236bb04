package import FetchPlanning
internal import Gossip

/// Chooses the source of content.
extension PeerNetwork {
    package enum Decision: Sendable {
        /// Fetch from peers. There is a lease only if they are in other zones; this zone's members wait for
        /// this node while it holds the lease.
        case peers(PeerTransfer, from: SourceEstimate, UpstreamLease?)
        /// Fetch from upstream, with a lease if one was granted.
        /// - isBusy: members that reportedly have the content were too busy to serve this node.
        /// - passesHolders: members have the content, but the upstream is much faster.
        case upstream(UpstreamLease?, isBusy: Bool, passesHolders: Bool)
    }

    /// The bytes for which sources are ranked if the size of a body is unknown.
    private static let usualSize: Int64 = 64 << 10

    /// Decides where to fetch a body from.
    package func decide(_ request: ContentRequest, _ search: SourceSearch = SourceSearch()) async -> Decision
    {
        let size = search.missing ?? Self.usualSize
        let ranked = await rank(request, search, for: size)
        meter.noteRanking(ranked, of: request.subject, size: size)
        let result = await seek(
            request, ranked, skipsLocalZone: search.localZoneFailed || search.localZoneIsSlow
        ) {
            await self.transfer(request, having: search.present, from: $0)
        }
        guard let (transfer, node) = result.found else {
            return .upstream(
                result.lease, isBusy: result.isBusy,
                passesHolders: result.passesHolders || search.localZoneIsSlow)
        }
        let source = await gossip.standings(of: [node]).first.map(meter.estimate(of:))
        return .peers(transfer, from: source ?? SourceEstimate(.member(node), .otherZone), result.lease)
    }

    /// Fetches a small immutable object in full. The object is nil if no member served it.
    /// - Parameters:
    ///   - limit: the maximum size in bytes.
    ///   - waits: whether to wait for a member of this zone that is fetching the object. A caller that holds
    ///     other leases must not wait, because two nodes could deadlock.
    /// - Returns: the object, and a lease if it comes from outside the zone. Hold the lease until the object
    ///   can be served to peers.
    package func fetchWhole(_ request: ContentRequest, limit: Int, waits: Bool = true) async -> (
        Object?, UpstreamLease?
    ) {
        let timeout = waits ? SourceSelection.timeout : .zero
        let result = await seek(request, await rank(request, SourceSearch(), for: 0), timeout: timeout) {
            await self.whole(request, limit: limit, from: $0)
        }
        return (result.found?.0, result.lease)
    }

    /// Ranks the members that are known to have the content, together with the servers of the search.
    private func rank(_ request: ContentRequest, _ search: SourceSearch, for size: Int64) async
        -> [SourceEstimate]
    {
        let suppliers = suppliers(of: request)
        let holders = await gossip.standings(ofHolders: id(of: request)).filter {
            suppliers?.contains($0.node) ?? true
        }
        return meter.ranking.rank(holders.map(meter.estimate(of:)) + search.servers, for: size)
    }

    private struct SearchResult<Value: Sendable> {
        /// Nil if the upstream must be used.
        var found: (Value, at: NodeID)?
        /// Set if the content comes from outside the zone. Other members wait while it is held.
        var lease: UpstreamLease?
        /// Whether some members were too busy to respond.
        var isBusy = false
        var passesHolders: Bool
    }

    /// Searches for content by following the steps of `SourceSelection`.
    /// - Parameter find: requests the content from the given members, in order.
    private func seek<Value: Sendable>(
        _ request: ContentRequest, _ ranked: [SourceEstimate], skipsLocalZone: Bool = false,
        timeout: Duration = SourceSelection.timeout, _ find: (_ nodes: [NodeID]) async -> SearchTarget<Value>
    ) async -> SearchResult<Value> {
        let id = id(of: request)
        let zone = Set(gossip.members.filter { $0.zone == gossip.credentials.zone }.map(\.node))
        let suppliers = suppliers(of: request)
        var plan = SourceSelection(
            ranked: ranked, zone: zone, skipsLocalZone: skipsLocalZone, timeout: timeout)
        var result = SearchResult<Value>(passesHolders: plan.passesHolders)
        var event = SourceSelection.Event.start
        while !Task.isCancelled {
            switch plan.next(event, now: .now) {
            case .find(let offered):
                let nodes = offered.filter { suppliers?.contains($0) ?? true }
                // Waiting for a lease holder is pointless if its content would not be accepted.
                switch nodes.isEmpty && !offered.isEmpty ? .denied : await find(nodes) {
                case .found(let found, let node):
                    result.found = (found, node)
                    if zone.contains(node) { result.lease = nil }
                    return result
                case .denied: event = .denied
                case .nothing(let silent, let areBusy):
                    result.isBusy = result.isBusy || areBusy
                    event = .notFound(silent: silent)
                }
            case .askOwners(let suspected):
                let answer = await gossip.ask(id, wantsLease: true, suspecting: suspected)
                if case .granted = answer.lease { result.lease = UpstreamLease(id, gossip: gossip) }
                event = .owners(answer.lease, others: answer.fetchers + answer.holders)
            case .wait(let pause):
                try? await Task.sleep(for: pause)
                event = .done
            case .upstream: return result
            }
        }
        return result
    }
}
