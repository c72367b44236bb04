internal import FetchPlanning
internal import Gossip
internal import Support
internal import Synchronization

/// A zone's place in the `FetchQueue` of one body. It is renewed until `release` is called.
final class ClusterLease: Sendable {
    /// What the node knows about its place.
    struct Place: Sendable {
        /// Nil until the owner has placed the zone, or the claim has failed.
        var position: Int?
        var isContested = false
        var ahead: [ZoneAnswer.Fetcher] = []
        /// Those of `ahead` through whose sites this node reaches the upstream.
        var onPath: Set<NodeID> = []
        /// The sites on the path when the node chose its source; nil until it has.
        var considered: Set<NodeID>?
        /// Whether the node should choose again, because a site between it and its source has begun to fetch.
        var isSuperseded = false
    }

    /// How long after its claim a node may change its source.
    private static let openTime = Duration.seconds(4)

    let request: LeaseRequest
    let place = Watched(Place())
    private let id: InventoryID
    private let timing: ClaimTiming
    private let isUnsized: Bool
    private let leases: ClusterLeases
    private let onSuperseded: @Sendable () -> Void
    private let clock: any MonotonicClock
    private let start: ContinuousClock.Instant
    private let renewal = Mutex<Task<Void, Never>?>(nil)

    init(
        _ id: InventoryID, _ request: LeaseRequest, timing: ClaimTiming, isUnsized: Bool,
        _ leases: ClusterLeases, onSuperseded: @escaping @Sendable () -> Void
    ) {
        self.onSuperseded = onSuperseded
        clock = leases.clock
        start = leases.clock.now
        (self.id, self.request, self.timing) = (id, request, timing)
        (self.isUnsized, self.leases) = (isUnsized, leases)
        let task = Task.detached { await self.renew() }
        renewal.withLock { $0 = task }
    }

    func release() { renewal.withLock { $0.take() }?.cancel() }

    /// Records the size of the body once it is known.
    func note(size: Int64) { if isUnsized, size >= ClaimTiming.leastSize { leases.refundUnsized() } }

    /// Waits until the zone has its place, for as long as the timing allows. Later calls return at once.
    func wait() async -> Place {
        if timing.waits, place.value.considered == nil {
            let first = try? await place.wait(
                within: start + timing.window + timing.grace - clock.now, clock: clock
            ) {
                $0.position != nil || $0.isContested
            }
            if first?.isContested == true {
                _ = try? await place.wait(
                    within: start + timing.limit + timing.grace - clock.now, clock: clock
                ) {
                    $0.position != nil
                }
            } else if let first, first.position == nil {
                leases.noteTimeout(of: id)
            }
        }
        return place.update { place in
            place.considered = place.onPath
            place.isSuperseded = false
            return place
        }
    }

    private var isOpen: Bool { clock.now - start < Self.openTime && request.isEarly() }

    private func renew() async {
        var claim = ZoneClaim(id, serial: .random(in: 0 ... .max))
        (claim.window, claim.limit, claim.pace) = (timing.window, timing.limit, request.pace)
        claim.distance = leases.knownDistance(request)
        if !isOpen { claim.state = .committed }
        while let answer = await leases.send(claim, grace: timing.grace) {
            claim.isRenewal = true
            if answer.isContested {
                place.update { $0.isContested = true }
                if claim.distance == nil {
                    claim.distance = await leases.distance(request, within: timing.limit)
                }
            }
            // A measurement that was too late for the zone's place still decides whom it follows.
            claim.distance = leases.knownDistance(request) ?? claim.distance
            let distance = claim.distance ?? .unknown
            if let position = answer.position, isOpen || place.value.considered == nil {
                await adopt(position, answer.ahead, from: distance)
            }
            if claim.state != .committed {
                claim.state = isOpen ? .open : .committed
                if let rival = answer.rival, isOpen {
                    let isOnPath = await leases.isOnPath(rival, from: distance)
                    claim.state = isOnPath && !request.abandoned.contains(rival.node) ? .yielding : .committed
                }
            }
            // An owner that always has news must not cause a busy loop.
            if clock.now - start > Self.openTime { try? await clock.sleep(for: .milliseconds(200)) }
        }
        place.update { $0.position = $0.position ?? 0 }
        claim.state = .released
        await Task.detached { [claim, leases] in _ = await leases.send(claim, grace: .zero) }.value
    }

    private func adopt(_ position: Int, _ ahead: [ZoneAnswer.Fetcher], from distance: UpstreamDistance) async
    {
        let ahead = ahead.filter { !request.abandoned.contains($0.node) }
        let onPath = await withTaskGroup(of: ZoneAnswer.Fetcher?.self) { [leases] group in
            for fetcher in ahead {
                group.addTask { await leases.isOnPath(fetcher, from: distance) ? fetcher : nil }
            }
            return await group.reduce(into: [ZoneAnswer.Fetcher]()) { $0 += [$1].compactMap(\.self) }
        }
        let isOpen = isOpen
        place.update { place in
            (place.position, place.ahead, place.onPath) = (position, ahead, Set(onPath.map(\.node)))
            guard isOpen, let considered = place.considered else { return }
            let known = onPath.filter { considered.contains($0.node) }.map(\.distance.hops).max() ?? 0
            if onPath.contains(where: { $0.distance.hops > known }) { place.isSuperseded = true }
        }
        if place.value.isSuperseded { onSuperseded() }
    }
}
