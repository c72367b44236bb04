import Support
import Synchronization

/// Lets concurrent lookups of a name share one upstream request, if it is recent enough for them.
final class SharedRequests<Query: Hashable & Sendable, Answer: Sendable>: Sendable {
    private typealias Instant = ContinuousClock.Instant

    private struct Request: Hashable {
        let query: Query
        let start: Instant
    }

    /// A lookup that needs a new request waits until the pending one has ended or is this old, so that later lookups
    /// can share the new one.
    private static var spacing: Duration { .seconds(1) }

    private let latest = Mutex<[Query: Instant]>([:])
    private let flights = SingleFlight<Request, Answer>()
    private let clock: any MonotonicClock

    init(clock: any MonotonicClock) { self.clock = clock }

    var waiterCount: Int { flights.waiterCount }

    /// Returns the answer to a request that was sent at `earliest` or later.
    /// - Parameter isFinal: whether the answer to an earlier request will do, because a new one would get the same.
    /// - Throws: `CancellationError`.
    func answer(
        to query: Query, sentSince earliest: ContinuousClock.Instant?, isFinal: (Answer) -> Bool,
        _ send: @escaping @Sendable () async -> Answer
    ) async throws -> (Answer, joined: Bool) {
        var outdated: Instant?
        while true {
            let (start, isNew) = latest.withLock { latest in
                if let start = latest[query], start != outdated { return (start, false) }
                let now = clock.now
                latest[query] = now
                return (now, true)
            }
            let request = Request(query: query, start: start)
            let work: @Sendable () async -> Answer = {
                defer { self.latest.withLock { if $0[query] == start { $0[query] = nil } } }
                return await send()
            }
            guard !isNew, let earliest, start < earliest else { return try await flights.run(request, work) }
            let left = start + Self.spacing - clock.now
            if let answer = try? await flights.value(for: request, within: left, clock: clock, work),
                isFinal(answer)
            {
                return (answer, true)
            }
            try Task.checkCancellation()
            outdated = start
        }
    }
}
