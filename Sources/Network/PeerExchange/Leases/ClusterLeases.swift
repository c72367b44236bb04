internal import FetchPlanning
internal import Gossip
internal import Support
internal import Synchronization

/// What this node's claims on the cluster's leases share: the choice of the owner, and the measured paths
/// (Sources/Cache/sources.md).
final class ClusterLeases: Sendable {
    private struct State {
        /// The members that cannot be the owner until they restart: those of earlier releases, and metered ones.
        var refusals = ExpiringCache<NodeID, (incarnation: Incarnation, isOld: Bool)>(limit: 4096)
        /// The owner of each recent claim. A body stays with it, because two queues could order zones differently.
        var owners = ExpiringCache<InventoryID, NodeID>(limit: 4096)
        /// The owner that let the last claim time out. No pull waits for it until it has answered.
        var unresponsive: NodeID?
        var lastContest: ContinuousClock.Instant?
        /// The time until which the waits for small bodies of unknown size have used up their allowance.
        var unsizedUntil: ContinuousClock.Instant
        var distances = ExpiringCache<SourceID, OneShot<UpstreamDistance>>(limit: 64)
        var paths = ExpiringCache<Path, OneShot<Bool>>(limit: 1024)

        /// Returns nil unless the member has refused to be the owner.
        func isOld(_ member: MemberView, now: ContinuousClock.Instant) -> Bool? {
            refusals.value(for: member.node, now: now).flatMap {
                $0.incarnation == member.incarnation ? $0.isOld : nil
            }
        }
    }

    private struct Path: Hashable {
        let end: Endpoint
        let hops: Int
    }

    /// How long a measured path is assumed not to change.
    private static let memory = Duration.seconds(600)
    /// The members that are asked to be the owner. Each refusal costs a session.
    private static let candidateLimit = 8
    /// Most module zips are small. A node waits for four of those in a row, and then for one in each such interval.
    private static let unsizedInterval = Duration.seconds(2)

    let owner: QueueOwner
    let gossip: any PeerDirectory
    let clock: any MonotonicClock
    private let caller: any PeerCaller
    private let state: Mutex<State>

    init(
        gossip: any PeerDirectory, caller: any PeerCaller, clock: any MonotonicClock,
        isMetered: @escaping @Sendable () -> Bool
    ) {
        self.gossip = gossip
        self.caller = caller
        self.clock = clock
        owner = QueueOwner(clock: clock, isMetered: isMetered)
        state = Mutex(State(unsizedUntil: clock.now))
    }

    /// Claims a place in the queue of a body. Returns nil if that is not worth its cost.
    /// - Parameter hasHolders: whether members of other zones are known to have the body.
    func claim(
        _ id: InventoryID, _ request: LeaseRequest, missing: Int64?, hasHolders: Bool,
        onSuperseded: @escaping @Sendable () -> Void
    ) async
        -> ClusterLease?
    {
        guard missing ?? .max >= ClaimTiming.leastSize else { return nil }
        let own = gossip.certifiedRecord.record
        // The sites of a parent or a head office fetch through it.
        guard !own.isParent, !gossip.roles.contains(.rollout) else { return nil }
        let isContested = state.withLock { $0.lastContest.map { clock.now - $0 < .seconds(10) } ?? false }
        guard isContested || !hasHolders, let owner = owner(of: id) else { return nil }
        let members = reachable
        let newer = state.withLock { state in
            members.filter { state.isOld($0, now: clock.now) != true }.map(\.node)
        }
        let zones = await gossip.standings(of: newer).filter { !$0.isNeighbor }
        guard !zones.isEmpty, missing != nil || spendUnsized() else { return nil }
        let standing = zones.first { $0.node == owner }
        var timing = ClaimTiming(
            missing: missing, upstream: request.upstream, owner: standing?.roundTrip ?? .zero,
            zones: zones.compactMap(\.roundTrip), isContested: isContested && missing != nil)
        if standing?.isDemoted == true || state.withLock({ $0.unresponsive == owner }) {
            timing.window = .zero
        }
        return ClusterLease(
            id, request, timing: timing, isUnsized: missing == nil, self, onSuperseded: onSuperseded)
    }

    // MARK: the owner

    private var reachable: [MemberView] {
        gossip.members.filter { $0.state == .alive && $0.node != gossip.credentials.id }
    }

    /// All bodies have the same owner, so a node needs only one session for its claims.
    private func owner(of id: InventoryID) -> NodeID? {
        let (own, members) = (gossip.credentials, reachable)
        guard members.contains(where: { $0.zone != own.zone }) else { return nil }
        let nodes = members.map(\.node) + [own.id]
        var refusing = state.withLock { state in
            members.filter { state.isOld($0, now: clock.now) != nil }.map(\.node)
        }
        if !owner.isWilling { refusing.append(own.id) }
        if let earlier = state.withLock({ $0.owners.value(for: id, now: clock.now) }) {
            return nodes.contains(earlier) && !refusing.contains(earlier) ? earlier : nil
        }
        let tags = nodes.map(own.secret.tag)
        return Rendezvous.owners(of: InventoryID(rawValue: 0), among: tags, count: Self.candidateLimit)
            .compactMap(tags.firstIndex).map { nodes[$0] }.first { !refusing.contains($0) }
    }

    /// Sends a claim to the owner. Returns nil if there is none, or if it fails or has dropped the claim.
    func send(_ claim: ZoneClaim, grace: Duration) async -> ZoneAnswer? {
        let own = gossip.credentials
        while let node = owner(of: claim.id), !Task.isCancelled {
            state.withLock { $0.owners.set(node, for: claim.id, until: clock.now + FetchQueue.memory * 2) }
            let timeout = FetchQueue.renewalInterval + max(grace, .seconds(2))
            let reply =
                node == own.id
                ? await owner.answer(claim.encoded, from: PeerIdentity(id: own.id, zone: own.zone, roles: []))
                : try? await caller.call(
                    .service(.leases, claim.encoded), of: node,
                    within: CallTimeout(silence: timeout, inAll: timeout))
            let isDenied = if case .denied? = reply { true } else { false }
            guard isDenied || reply == .unsupported, let member = reachable.first(where: { $0.node == node })
            else {
                guard case .ok(let bytes)? = reply, let answer = try? ZoneAnswer(parsing: bytes) else {
                    return nil
                }
                state.withLock { state in
                    if state.unresponsive == node { state.unresponsive = nil }
                    if answer.isContested { state.lastContest = clock.now }
                }
                return answer
            }
            state.withLock { state in
                state.refusals.set(
                    (member.incarnation, !isDenied), for: node, until: clock.now + .seconds(3600))
                state.owners.remove(claim.id)
            }
        }
        return nil
    }

    /// Records that the owner of a body has not answered in time.
    func noteTimeout(of id: InventoryID) {
        state.withLock { $0.unresponsive = $0.owners.value(for: id, now: clock.now) }
    }

    // MARK: bodies of unknown size

    private func spendUnsized() -> Bool {
        state.withLock { state in
            guard state.unsizedUntil <= clock.now + Self.unsizedInterval * 3 else { return false }
            state.unsizedUntil = max(state.unsizedUntil, clock.now) + Self.unsizedInterval
            return true
        }
    }

    /// Records that a body of unknown size was large enough for its claim.
    func refundUnsized() { state.withLock { $0.unsizedUntil -= Self.unsizedInterval } }

    // MARK: paths

    /// Returns the distance from an upstream if it has been measured.
    func knownDistance(_ request: LeaseRequest) -> UpstreamDistance? {
        state.withLock { $0.distances.value(for: request.upstream.id, now: clock.now) }?.current
    }

    /// Measures the distance from an upstream, unless it is known. Concurrent claims share one measurement.
    func distance(_ request: LeaseRequest, within timeout: Duration) async -> UpstreamDistance {
        let id = request.upstream.id
        let result = state.withLock { state in
            if let known = state.distances.value(for: id, now: clock.now) { return known }
            let result = OneShot<UpstreamDistance>()
            state.distances.set(result, for: id, until: clock.now + Self.memory)
            Task {
                var distance: UpstreamDistance?
                if let target = await request.address() {
                    distance = await HopProbe(target: target).distance()
                }
                result.fulfil(distance ?? .unknown)
                guard distance == nil else { return }
                self.state.withLock {
                    $0.distances.set(result, for: id, until: self.clock.now + .seconds(10))
                }
            }
            return result
        }
        return (try? await result.value(until: clock.now + timeout, clock: clock)) ?? .unknown
    }

    /// Returns whether this node, at `own`, reaches the upstream through a fetcher's site.
    func isOnPath(_ fetcher: ZoneAnswer.Fetcher, from own: UpstreamDistance) async -> Bool {
        guard let hops = own.hopLimit(through: fetcher.distance),
            let member = gossip.members.first(where: { $0.node == fetcher.node })
        else { return false }
        let path = Path(end: member.endpoint, hops: hops)
        let result = state.withLock { state in
            if let known = state.paths.value(for: path, now: clock.now) { return known }
            let result = OneShot<Bool>()
            state.paths.set(result, for: path, until: clock.now + Self.memory)
            Task {
                // A site on the path is nearer than the upstream, but the transfer may fill the queues by now.
                let timeout = min(own.roundTrip * 2 + .milliseconds(300), .seconds(1))
                let isOnPath = await HopProbe(target: path.end).least(of: [hops], within: timeout) != nil
                result.fulfil(isOnPath)
                guard !isOnPath else { return }
                self.state.withLock { $0.paths.set(result, for: path, until: self.clock.now + .seconds(60)) }
            }
            return result
        }
        return (try? await result.value()) ?? false
    }
}
