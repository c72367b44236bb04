package import FetchPlanning
package import Gossip
internal import Logging
internal import Support
internal import Synchronization

/// Chooses the source of content.
extension PeerNetwork {
    package enum Decision: Sendable {
        /// Fetch from peers. There is a lease only if they are in other zones; this zone's members wait for
        /// this node while it holds the lease.
        case peers(PeerTransfer, from: SourceEstimate, UpstreamLease?, Following?)
        /// Fetch from upstream, with a lease if one was granted.
        /// - isBusy: members that reportedly have the content were too busy to serve this node.
        /// - passesHolders: members have the content, but the upstream is much faster.
        case upstream(UpstreamLease?, isBusy: Bool, passesHolders: Bool)
    }

    /// A transfer from a zone that has fetched the body at about the same time.
    package struct Following: Sendable {
        /// The bytes that may be on their way through the zones ahead, each of which passes on only whole pieces.
        /// It is zero if the member has the whole body.
        package let lag: Int64
        /// Whether the upstream cannot be faster, because its bytes would take the same links.
        package let sharesLinks: Bool
    }

    /// The bytes for which sources are ranked if the size of a body is unknown.
    private static let usualSize: Int64 = 64 << 10

    /// Decides where to fetch a body from.
    package func decide(_ request: ContentRequest, _ search: SourceSearch = SourceSearch()) async -> Decision
    {
        let size = search.missing ?? Self.usualSize
        var ranked = await rank(request, search, for: size)
        meter.noteRanking(ranked, of: request.subject, size: size)
        let passesNeighbors = search.localZoneIsSlow
        var search = search
        search.admitNewNeighbors(among: &ranked)
        let isBlob = if case .blob = request.subject { true } else { false }
        let result = await seek(request, ranked, search, isRelayed: isBlob) { nodes, hasLease in
            await self.transfer(
                request, having: search.present, from: nodes, acceptsFollowers: !hasLease, recruits: isBlob)
        }
        guard let (transfer, node) = result.found else {
            return .upstream(
                result.lease, isBusy: result.isBusy,
                passesHolders: result.passesHolders || passesNeighbors)
        }
        let source = await gossip.standings(of: [node]).first.map(meter.estimate(of:))
        let following = result.fetchers.first { $0.node == node }.map { fetcher in
            let pieces = transfer.isFromCompleteCopy ? 0 : max(1, min(result.position, 6))
            return Following(lag: Int64(pieces) * PeerExchange.pieceLength, sharesLinks: fetcher.sharesLinks)
        }
        return .peers(
            transfer, from: source ?? SourceEstimate(.member(node), .otherZone), result.lease, following)
    }

    /// Fetches a small immutable object in full. The object is nil if no member served it.
    /// - Parameters:
    ///   - limit: the maximum size in bytes.
    ///   - waits: whether to wait for a member of this zone that is fetching the object. A caller that holds
    ///     other leases must not wait, because two nodes could deadlock.
    ///   - children: see `SourceSearch.children`.
    /// - Returns: the object, and a lease if it comes from outside the zone. Hold the lease until the object
    ///   can be served to peers.
    package func fetchWhole(
        _ request: ContentRequest, limit: Int, waits: Bool = true, children: Set<NodeID> = []
    ) async -> (
        Object?, UpstreamLease?
    ) {
        let timeout = waits ? SourceSelection.timeout : .zero
        var search = SourceSearch()
        search.children = children
        return await retryingWhileBusy {
            let ranked = await rank(request, search, for: 0)
            let result = await seek(request, ranked, search, timeout: timeout) { nodes, _ in
                await self.whole(request, limit: limit, from: nodes)
            }
            return ((result.found?.0, result.lease), result.found == nil && result.isBusy)
        }
    }

    /// Ranks the members that are known to have the content, together with the servers of the search.
    private func rank(_ request: ContentRequest, _ search: SourceSearch, for size: Int64) async
        -> [SourceEstimate]
    {
        let holders = await holders(of: request).filter { $0.id.node.map(search.children.contains) != true }
        return meter.ranking.rank(holders + search.servers, for: size)
    }

    private struct SearchResult<Value: Sendable> {
        /// Nil if the upstream must be used.
        var found: (Value, at: NodeID)?
        /// Set if the content comes from outside the zone. Other members wait while it is held.
        var lease: UpstreamLease?
        /// Whether some members were too busy to respond.
        var isBusy = false
        var passesHolders: Bool
        /// The zones that this one may follow, and its position behind them.
        var fetchers: [FetcherRanking.Choice] = []
        var position = 0
    }

    /// Searches for content by following the steps of `SourceSelection`.
    /// - Parameter find: requests the content from the given members, in order.
    private func seek<Value: Sendable>(
        _ request: ContentRequest, _ ranked: [SourceEstimate], _ search: SourceSearch,
        isRelayed: Bool = false, timeout: Duration = SourceSelection.timeout,
        _ find: (_ nodes: [NodeID], _ hasLease: Bool) async -> SearchTarget<Value>
    ) async -> SearchResult<Value> {
        let id = id(of: request)
        let zone = Set(gossip.members.filter { $0.zone == gossip.credentials.zone }.map(\.node))
        let suppliers = suppliers(of: request)
        var plan = SourceSelection(
            ranked: ranked, zone: zone, skipsLocalZone: search.localZoneFailed || search.localZoneIsSlow,
            spansZones: search.leaseRequest != nil && suppliers == nil, isRelayed: isRelayed, timeout: timeout
        )
        var result = SearchResult<Value>(passesHolders: plan.passesHolders)
        var event = SourceSelection.Event.start
        var hasClaimed = false
        var busyNeighbors: [NodeID] = []
        while !Task.isCancelled {
            switch plan.next(event, now: clock.now) {
            case .find(let offered):
                var nodes = offered.filter { suppliers?.contains($0) ?? true }
                let isInZone = nodes.allSatisfy(zone.contains)
                if !isInZone, !busyNeighbors.isEmpty, search.awaitsBusyNeighbors, !result.passesHolders {
                    return result
                }
                // A neighbor's download may fail, and the transfer then waits for the busy holders.
                if isRelayed, isInZone, !nodes.isEmpty {
                    nodes += busyNeighbors.filter { !offered.contains($0) }
                }
                // Waiting for a lease holder is pointless if its content would not be accepted.
                switch nodes.isEmpty && !offered.isEmpty ? .denied : await find(nodes, result.lease != nil) {
                case .found(let found, let node):
                    result.found = (found, node)
                    if zone.contains(node) { result.lease = nil }
                    return result
                case .denied: event = .denied
                case .nothing(let silent, let areBusy):
                    result.isBusy = result.isBusy || areBusy
                    if areBusy, isInZone, busyNeighbors.isEmpty {
                        busyNeighbors = nodes.filter { !silent.contains($0) }
                    }
                    event = .notFound(silent: silent)
                }
            case .askOwners(let suspected):
                let answer = await gossip.ask(id, wantsLease: true, suspecting: suspected)
                if case .granted = answer.lease {
                    result.lease = UpstreamLease(id, gossip: gossip, clock: clock)
                }
                event = .owners(answer.lease, others: answer.fetchers + answer.holders)
                if case .leased = answer.lease, !search.children.isEmpty {
                    // The holder and its followers wait for this node.
                    event = .owners(
                        .unreachable, others: answer.holders.filter { !search.children.contains($0) })
                }
            case .askZones:
                if let lease = result.lease, !hasClaimed {
                    hasClaimed = true
                    await claim(request, ranked, search, under: lease)
                }
                if let cluster = result.lease?.cluster.withLock({ $0 }) {
                    let place = await cluster.wait()
                    result.fetchers = await fetchers(at: place, pace: cluster.request.pace, ranked, search)
                    result.position = place.position ?? 0
                    logger.debug(
                        "asked the cluster's owner about \(request)",
                        metadata: [
                            "position": "\(place.position.map(String.init) ?? "none")",
                            "hops_ahead": "\(place.ahead.map(\.distance.hops))",
                            "on_path": "\(place.onPath.count)",
                            "usable": "\(result.fetchers.count)",
                        ])
                }
                event = .zones(result.fetchers)
            case .wait(let pause):
                try? await clock.sleep(for: pause)
                event = .done
            case .upstream: return result
            }
        }
        return result
    }

    private func claim(
        _ request: ContentRequest, _ ranked: [SourceEstimate], _ search: SourceSearch,
        under lease: UpstreamLease
    ) async {
        guard let wanted = search.leaseRequest else { return }
        // Content that is requested under a name is served only by nodes that fetch it under that name.
        let id = id(of: request.under.map { ContentRequest(.reference($0)) } ?? request)
        let cluster = await leases.claim(
            id, wanted, missing: search.missing, hasHolders: ranked.contains { $0.kind == .otherZone },
            onSuperseded: { [weak lease] in lease?.reportLoss() })
        lease.cluster.withLock { $0 = cluster }
    }

    private func fetchers(
        at place: ClusterLease.Place, pace: ZoneClaim.Pace, _ ranked: [SourceEstimate], _ search: SourceSearch
    ) async -> [FetcherRanking.Choice] {
        guard !place.ahead.isEmpty else { return [] }
        let standings = await gossip.standings(of: place.ahead.map(\.node)).filter { !$0.isNeighbor }
        let candidates = place.ahead.compactMap { fetcher in
            standings.first { $0.node == fetcher.node }.map {
                FetcherRanking.Candidate(
                    fetcher, estimate: meter.estimate(of: $0), isOnPath: place.onPath.contains(fetcher.node))
            }
        }
        return FetcherRanking(
            meter.ranking, pace: pace, others: ranked, size: search.missing ?? Self.usualSize
        )
        .order(candidates)
    }
}
