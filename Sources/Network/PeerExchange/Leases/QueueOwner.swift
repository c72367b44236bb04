internal import FetchPlanning
internal import Gossip
internal import Support
internal import Synchronization

/// Answers the claims of zones as the cluster's owner, which keeps a `FetchQueue` for each body.
final class QueueOwner: Sendable {
    private final class Body: Sendable {
        let queue = Mutex(FetchQueue())
        /// Counts the changes of the queue.
        let version = Watched(0)
    }

    private let start: ContinuousClock.Instant
    private let clock: any MonotonicClock
    private let bodies = Mutex(ExpiringCache<InventoryID, Body>(limit: 4096))

    private let isMetered: @Sendable () -> Bool

    init(clock: any MonotonicClock, isMetered: @escaping @Sendable () -> Bool) {
        self.clock = clock
        self.isMetered = isMetered
        start = clock.now
    }

    /// A metered link should not pay for the claims of other zones.
    var isWilling: Bool { !isMetered() }

    private var now: GossipTime { GossipTime() + (clock.now - start) }

    /// Replies as soon as the zone has a place or a rival. A renewal is held until there is news.
    func answer(_ request: [UInt8], from peer: PeerIdentity) async -> PeerReply {
        guard isWilling else { return .denied("the node's link is metered") }
        guard let claim = try? ZoneClaim(parsing: request) else { return .failed("the claim is invalid") }
        let body = bodies.withLock { bodies in
            let body = bodies.value(for: claim.id, now: clock.now) ?? Body()
            bodies.set(body, for: claim.id, until: clock.now + FetchQueue.memory)
            return body
        }
        let isRecorded = body.queue.withLock { $0.record(claim, by: peer.id, in: peer.zone, now: now) }
        if isRecorded { body.version.update { $0 += 1 } }
        guard claim.state != .released, isRecorded || !claim.isRenewal else { return .notCached }
        let deadline = now + (isRecorded ? FetchQueue.renewalInterval : .zero)
        while now < deadline, !Task.isCancelled {
            let (version, now) = (body.version.value, now)
            let (isChanged, isCurrent, news, wake) = body.queue.withLock { queue in
                let (isChanged, isCurrent) = (queue.settle(now: now), queue.isCurrent(claim, in: peer.zone))
                let news = isCurrent ? queue.news(for: peer.zone, now: now) : nil
                return (isChanged, isCurrent, news, queue.nextWake(after: now))
            }
            if isChanged { body.version.update { $0 += 1 } }
            guard isCurrent else { return .notCached }
            if let news { return .ok(news.encoded) }
            _ = try? await body.version.wait(within: min(wake ?? deadline, deadline) - now, clock: clock) {
                $0 != version
            }
        }
        return .ok(body.queue.withLock { $0.answer(for: peer.zone, now: now) }.encoded)
    }
}
