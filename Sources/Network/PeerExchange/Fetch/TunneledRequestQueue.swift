internal import Gossip
internal import Support
internal import Synchronization

/// Runs members' potentially slow tunneled requests in the background. A request that does not finish quickly
/// gets a busy reply, and its retry joins the running work or picks up the result.
final class TunneledRequestQueue: Sendable {
    private struct Key: Hashable {
        let peer: NodeID
        let request: TunneledRequest
    }

    /// Must be short, because peers close sessions that stay silent.
    private static let timeout = Duration.seconds(1)

    private let running = SingleFlight<Key, PeerReply>()
    private let done = Mutex(ExpiringCache<Key, PeerReply>(limit: 32))
    private let clock: any MonotonicClock

    init(clock: any MonotonicClock) { self.clock = clock }

    func reply(
        to request: TunneledRequest, for peer: NodeID, _ answer: @escaping @Sendable () async -> PeerReply
    ) async -> PeerReply {
        let key = Key(peer: peer, request: request)
        if let reply = removeReply(key) { return reply }
        let soon = OneShot<PeerReply>()
        Task { [self] in
            let reply = try? await running.run(key) { [self] in
                let reply = await answer()
                done.withLock { $0.set(reply, for: key, until: clock.now + .seconds(10)) }
                return reply
            }.0
            if let reply { soon.fulfil(reply) }
        }
        guard let reply = try? await soon.value(until: clock.now + Self.timeout, clock: clock) else {
            return .busy(20)
        }
        done.withLock { $0.remove(key) }
        return reply
    }

    private func removeReply(_ key: Key) -> PeerReply? {
        done.withLock { done in
            defer { done.remove(key) }
            return done.value(for: key, now: clock.now)
        }
    }
}
