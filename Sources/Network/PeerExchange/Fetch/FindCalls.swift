package import Gossip
package import Support
internal import Synchronization

/// Asks members for the start of a piece list, and tells a slow member from a silent one.
///
/// The call to a slow member continues, and the next search joins it. Releases up to 0.6.0 hash 32 pieces anew for
/// each call, so further calls would only slow them down.
package final class FindCalls: Sendable {
    private struct Key: Hashable {
        let node: NodeID
        let request: PeerRequest
    }

    private typealias Outcome = Result<PeerReply, PeerFailure>

    /// How long a search waits for a member.
    static let answerWithin = Duration.seconds(2)
    private static let timeout = CallTimeout(silence: answerWithin, inAll: .seconds(30)).allowingWork(
        for: .seconds(30))

    private let caller: any PeerCaller
    private let clock: any MonotonicClock
    private let slow = Mutex(ExpiringCache<Key, OneShot<Outcome>>(limit: 256))

    package init(caller: any PeerCaller, clock: any MonotonicClock) {
        self.caller = caller
        self.clock = clock
    }

    /// Returns the member's reply, or `busy` if there is none in time although the member answers a ping.
    package func call(_ request: PeerRequest, of node: NodeID) async throws(PeerFailure) -> PeerReply {
        let key = Key(node: node, request: request)
        if let earlier = slow.withLock({ $0.value(for: key, now: clock.now) }), earlier.current == nil {
            return try await wait(for: earlier, from: node)?.get() ?? .busy(0)
        }
        let outcome = OneShot<Outcome>()
        let call = Task {
            do throws(PeerFailure) {
                outcome.fulfil(.success(try await caller.call(request, of: node, within: Self.timeout)))
            } catch { outcome.fulfil(.failure(error)) }
        }
        if let result = await wait(for: outcome, from: node) {
            call.cancel()
            return try result.get()
        }
        slow.withLock { $0.set(outcome, for: key, until: clock.now + Self.timeout.inAll) }
        return .busy(0)
    }

    /// Returns nil if the member is alive and still works on its reply.
    private func wait(for outcome: OneShot<Outcome>, from node: NodeID) async -> Outcome? {
        let deadline = clock.now + Self.answerWithin
        if let early = try? await outcome.value(until: deadline - Self.answerWithin / 2, clock: clock) {
            return early
        }
        let canceled = Outcome.failure(.closed("the request was canceled"))
        guard !Task.isCancelled else { return canceled }
        return await withTaskGroup(of: Outcome?.self) { [caller, clock] group in
            defer { group.cancelAll() }
            group.addTask { (try? await outcome.value()) ?? canceled }
            group.addTask {
                guard await caller.answersPing(node, within: Self.answerWithin) else {
                    return .failure(.timedOut)
                }
                try? await clock.sleep(until: deadline, tolerance: nil)
                return Task.isCancelled ? canceled : nil
            }
            return await group.next() ?? canceled
        }
    }
}
