import Support

extension PeriodicTask {
    /// Waits for a change in another process, and returns whether it happened before the timeout.
    /// - Throws: `CancellationError`, or the error of `condition`.
    @discardableResult
    package static func poll(
        every interval: Duration, within timeout: Duration, until condition: () async throws -> Bool
    ) async throws -> Bool {
        let deadline = ContinuousClock.now + timeout
        while try await !condition() {
            guard .now < deadline else { return false }
            try await Task.sleep(for: interval)
        }
        return true
    }
}
