import Support

extension SingleFlight {
    /// Joins the running work for `key` or starts `work`, and waits until `timeout` has passed on `clock`.
    /// - Parameter timeout: nil to wait indefinitely.
    /// - Throws: `CancellationError` or `OneShot.TimedOut`. The work continues in both cases.
    package func value(
        for key: Key, within timeout: Duration?, clock: any MonotonicClock,
        _ work: @escaping @Sendable () async -> Value
    ) async throws -> Value {
        guard let timeout else { return try await run(key, work).0 }
        let result = OneShot<Value>()
        let waiting = Task { result.fulfil(try await run(key, work).0) }
        defer { waiting.cancel() }
        return try await result.value(until: clock.now + timeout, clock: clock)
    }
}
