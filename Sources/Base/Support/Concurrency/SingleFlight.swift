import Synchronization

/// Coalesces concurrent calls with the same key into a single execution.
///
/// The work runs in its own task, so cancelling a caller does not stop it. There is no suspension point
/// between looking up a key and registering it, so the work never runs twice at once for one key.
package final class SingleFlight<Key: Hashable & Sendable, Value: Sendable>: Sendable {
    private let flights = Mutex<[Key: OneShot<Value>]>([:])

    package init() {}

    /// The number of keys in flight.
    package var count: Int { flights.withLock { $0.count } }

    /// The number of callers that are waiting for a result, across all keys.
    package var waiterCount: Int {
        let running: [OneShot<Value>] = flights.withLock { Array($0.values) }
        return running.reduce(0) { $0 + $1.waiterCount }
    }

    /// Joins the running work for `key`, or starts `work`.
    /// - Parameter timeout: How long to wait, or nil to wait indefinitely.
    /// - Returns: The value, and whether this caller joined work that was already running.
    /// - Throws: `CancellationError` if the calling task is cancelled, or `OneShot.TimedOut`. The work
    ///   continues in both cases.
    package func run(
        _ key: Key, within timeout: Duration? = nil, _ work: @escaping @Sendable () async -> Value
    ) async throws -> (Value, joined: Bool) {
        let (flight, joined) = join(key, work)
        guard let timeout else { return (try await flight.value(), joined) }
        return (try await flight.value(within: timeout), joined)
    }

    /// Starts `work` unless work for `key` is already running, and returns immediately.
    package func start(_ key: Key, _ work: @escaping @Sendable () async -> Value) {
        _ = join(key, work)
    }

    private func join(
        _ key: Key, _ work: @escaping @Sendable () async -> Value
    ) -> (OneShot<Value>, joined: Bool) {
        let (flight, joined) = flights.withLock { flights in
            if let running = flights[key] { return (running, true) }
            let flight = OneShot<Value>()
            flights[key] = flight
            return (flight, false)
        }
        if !joined {
            Task.detached {
                let value = await work()
                // Remove the key first, so that a new caller sees the effects of the work instead of its old
                // result.
                self.flights.withLock { _ = $0.removeValue(forKey: key) }
                flight.fulfil(value)
            }
        }
        return (flight, joined)
    }
}
