package import Gossip

/// A pure state machine that chooses the source of content: the result of the last step goes in, the next
/// step comes out.
///
/// Sources are tried in the order of their `SourceRanking`, which normally starts with the members of this zone that
/// have or are fetching the content. Only the member that gets the lease from the content's owners fetches from
/// another zone or upstream; the rest of the zone follows it, so that each byte crosses the WAN once. That member
/// in turn follows another zone that is fetching the content. Leases are advisory: a node that gets no timely response
/// fetches the content itself.
package struct SourceSelection: Sendable {
    package typealias Instant = ContinuousClock.Instant

    package enum Step: Hashable, Sendable {
        /// Request the content from these members, in order.
        case find([NodeID])
        /// Request the lease from the content's owners.
        case askOwners(suspecting: NodeID?)
        /// Claim the cluster's lease, or look at the latest answer to that claim.
        case askZones
        case wait(Duration)
        case upstream
    }

    package enum Event: Hashable, Sendable {
        case start
        /// None of the members reported having the content.
        case notFound(silent: [NodeID] = [])
        /// One member has the content but refuses to serve it, and no other member has it.
        case denied
        /// - Parameter others: the members that are fetching the content, followed by further holders.
        case owners(OwnerResponse.Lease, others: [NodeID] = [])
        /// The members of other zones that this one may follow, in order.
        case zones([FetcherRanking.Choice])
        case done
    }

    /// How long a lease holder may take to receive its first bytes: a dozen round trips on a slow WAN link,
    /// as needed by a registry that requires authentication and redirects layer downloads.
    package static let timeout = Duration.seconds(10)
    /// How long other zones may take in all to receive their first bytes. Their links may be worse than this one.
    private static let zoneTimeout = Duration.seconds(2)
    /// The bounds of the interval for polling the lease holder, which grows with the time spent waiting.
    private static let pauses = Duration.milliseconds(30)...Duration.milliseconds(250)
    /// After this many lease holders have given up, this node waits for no other.
    private static let followLimit = 2
    /// If this many members of other zones do not respond, the WAN link is assumed to be down and no more are
    /// tried.
    private static let silentLimit = 4

    /// A member that is told of this many other followers leaves the lease holder to them.
    private static let crowdSize = GossipMessage.tagLimit - 1
    /// A follower that is waiting for its own first bytes takes longer than this to reply.
    private static let promptReply = Duration.milliseconds(500)

    /// The number of members of a step `find` that are asked. The others only add to a transfer.
    package static let askedLimit = 4
    /// The maximum number of steps `find` for one group of holders outside the zone.
    private static let roundLimit = 3

    /// Whether holders are ranked behind a server, so that they remain if that fails.
    package let passesHolders: Bool
    /// The holders in this zone.
    private let near: [NodeID]
    /// The holders to ask under the lease. Those of one step serve a body together.
    private var far: [[NodeID]] = []
    private let skipsLocalZone: Bool
    /// The members of this node's zone.
    private let zone: Set<NodeID>
    private let timeout: Duration
    private var step: Step?
    /// The current lease holder.
    private var holder: NodeID?
    private let followsFollowers: Bool
    /// The followers that were first named with the lease holder. An owner of release 0.5.0 goes on to name later
    /// ones, which wait for this node.
    private var followers: [NodeID] = []
    /// When the followers were asked instead of the lease holder.
    private var crowdAsked: Instant?
    /// The previous lease holders that released the lease.
    private var before: Set<NodeID> = []
    private var silent: Set<NodeID> = []
    private var begun: Instant?
    private var isLastLook = false
    private var isOutside = false
    private let spansZones: Bool
    private var isGranted = false
    /// The fetcher of another zone that is being asked, and those that were asked in vain.
    private var fetcher: FetcherRanking.Choice?
    private var tried: Set<NodeID> = []
    private var followedSince: Instant?

    /// - Parameters:
    ///   - ranked: the members known to have the content, and any servers, in the order of their ranking.
    ///   - zone: the members of this node's zone.
    ///   - skipsLocalZone: the holders in this zone have failed to deliver the content, or are too slow.
    ///   - spansZones: whether other zones may be fetching the content from the same upstream.
    ///   - isRelayed: whether followers pass the content on in pieces that can be combined, as they do a blob.
    ///   - timeout: how long to wait for a lease holder that has no bytes yet.
    package init(
        ranked: [SourceEstimate], zone: Set<NodeID>, skipsLocalZone: Bool = false,
        spansZones: Bool = false, isRelayed: Bool = false, timeout: Duration = Self.timeout
    ) {
        near = ranked.filter { $0.kind == .neighbor }.compactMap(\.id.node)
        (self.zone, self.spansZones, self.timeout) = (zone, spansZones, timeout)
        followsFollowers = isRelayed && !skipsLocalZone
        self.skipsLocalZone = skipsLocalZone || ranked.first?.kind != .neighbor
        let holders = ranked.prefix { $0.id.node != nil }
        passesHolders = ranked.dropFirst(holders.count).contains { $0.id.node != nil }
        // Neighbors that another zone has outpaced are asked after it.
        let asksNeighborsLater = self.skipsLocalZone && !skipsLocalZone
        var groups: [[SourceEstimate]] = []
        for holder in holders where holder.kind != .neighbor || asksNeighborsLater {
            if let last = groups.last?.last, last.kind == holder.kind, last.place == holder.place {
                groups[groups.count - 1].append(holder)
            } else {
                groups.append([holder])
            }
        }
        far = groups.flatMap { group in
            stride(from: 0, to: min(group.count, Self.askedLimit * Self.roundLimit), by: Self.askedLimit).map
            {
                group.dropFirst($0).compactMap(\.id.node)
            }
        }
    }

    package mutating func next(_ event: Event, now: Instant) -> Step {
        let next = step(after: event, now)
        step = next
        return next
    }

    private mutating func step(after event: Event, _ now: Instant) -> Step {
        switch (step, event) {
        case (nil, .start): return skipsLocalZone ? askOwners(now) : .find(near)
        case (.find, .notFound), (.find, .denied):
            if case .notFound(let silent) = event { self.silent.formUnion(silent) }
            if let fetcher { return leave(fetcher, unlessPending: event != .denied, now) }
            if isOutside || isLastLook { return outside() }
            guard let holder else { return askOwners(now) }
            defer { crowdAsked = nil }
            if let asked = crowdAsked,
                event == .denied || now - asked < Self.promptReply || now - (begun ?? now) >= timeout
            {
                return .find([holder])
            }
            // The holder's request may still be in flight; it has nothing to offer before its first bytes. A
            // denial is final.
            guard case .notFound = event, let begun, now - begun < timeout else { return outside() }
            return .wait(max(Self.pauses.lowerBound, min(Self.pauses.upperBound, (now - begun) / 8)))
        case (.wait, .done) where isOutside: return .askZones
        case (.askZones, .zones(let fetchers)): return follow(fetchers, now)
        case (.wait, .done): return .askOwners(suspecting: holder.flatMap { silent.contains($0) ? $0 : nil })
        case (.askOwners, .owners(.leased(let holder), let others)):
            if let last = self.holder, last != holder, !silent.contains(last) { before.insert(last) }
            guard before.count < Self.followLimit else { return lookOnce(others) }
            let nodes = others.filter { zone.contains($0) && ($0 == holder || !near.contains($0)) }
            if self.holder != holder { followers = nodes.filter { $0 != holder } }
            self.holder = holder
            silent.remove(holder)
            return .find(spread(behind: holder, now) ?? nodes)
        case (.askOwners, .owners(let lease, let others)):
            if case .granted = lease { isGranted = true }
            return lookOnce(others)
        default: preconditionFailure("\(event) cannot follow \(step.map { "\($0)" } ?? "nothing")")
        }
    }

    /// Returns the members to ask if there are enough followers to relieve the lease holder. It is then a
    /// `ReserveSource`, and in a crowd no source at all.
    private mutating func spread(behind holder: NodeID, _ now: Instant) -> [NodeID]? {
        var nodes = followers.filter { !silent.contains($0) }
        guard followsFollowers, nodes.count >= ReserveSource.regularCount else { return nil }
        if nodes.count >= Self.crowdSize {
            crowdAsked = now
        } else {
            nodes.insert(holder, at: ReserveSource.regularCount)
        }
        return nodes
    }

    private mutating func askOwners(_ now: Instant) -> Step {
        begun = now
        return .askOwners(suspecting: nil)
    }

    /// Checks this zone once more before fetching from outside: the last lease holder may have finished, and
    /// there may be holders that this node did not know.
    private mutating func lookOnce(_ others: [NodeID]) -> Step {
        isLastLook = true
        var nodes = holder.map { [$0] } ?? []
        nodes += others.filter { zone.contains($0) && !near.contains($0) && !nodes.contains($0) }
        nodes.removeAll { silent.contains($0) }
        return nodes.isEmpty ? outside() : .find(nodes)
    }

    private mutating func outside() -> Step {
        isOutside = true
        guard silent.count(where: { !zone.contains($0) }) < Self.silentLimit else { return .upstream }
        return spansZones && isGranted ? .askZones : holdersOrUpstream()
    }

    private mutating func holdersOrUpstream() -> Step { far.isEmpty ? .upstream : .find(far.removeFirst()) }

    /// Asks one fetcher at a time, because pieces from a zone further ahead would cross some links twice.
    private mutating func follow(_ fetchers: [FetcherRanking.Choice], _ now: Instant) -> Step {
        let isLate = followedSince.map { now - $0 >= Self.zoneTimeout } ?? false
        fetcher = fetchers.first {
            tried.count < Self.roundLimit && !tried.contains($0.node) && !(isLate && $0.isActive)
                && ($0.precedesHolders || far.isEmpty)
        }
        guard let fetcher else { return holdersOrUpstream() }
        followedSince = followedSince ?? now
        return .find([fetcher.node])
    }

    /// Gives up on a fetcher that has not offered the content, unless its first bytes may still come.
    private mutating func leave(_ fetcher: FetcherRanking.Choice, unlessPending: Bool, _ now: Instant) -> Step
    {
        self.fetcher = nil
        if silent.contains(fetcher.node) {
            followedSince = nil
        } else if unlessPending, fetcher.isActive {
            return .wait(Self.pauses.lowerBound)
        }
        tried.insert(fetcher.node)
        return outside()
    }
}
