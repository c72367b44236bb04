import Synchronization

/// A promise: a value that is set at most once and that any number of tasks can await.
///
/// Cancelling a waiting task ends only that task's wait.
package final class OneShot<Value: Sendable>: Sendable {
    package struct TimedOut: Error {}

    private struct State {
        var value: Value?
        var waiters: [UInt64: CheckedContinuation<Void, Never>] = [:]
        var nextWaiter: UInt64 = 0
    }

    private let state = Mutex(State())

    package init() {}

    /// The value, or nil if it has not been set.
    package var current: Value? { state.withLock { $0.value } }

    /// The number of tasks that are waiting for the value.
    var waiterCount: Int { state.withLock { $0.waiters.count } }

    /// Sets the value and resumes all waiters. Later calls have no effect and return false.
    @discardableResult
    package func fulfil(_ value: Value) -> Bool {
        let waiters: [CheckedContinuation<Void, Never>]? = state.withLock { state in
            guard state.value == nil else { return nil }
            state.value = value
            defer { state.waiters = [:] }
            return Array(state.waiters.values)
        }
        guard let waiters else { return false }
        for waiter in waiters { waiter.resume() }
        return true
    }

    /// Waits for the value.
    /// - Throws: `CancellationError` when the calling task is cancelled first.
    package func value() async throws -> Value {
        while true {
            if let value = current { return value }
            try Task.checkCancellation()
            await waitForChange(until: nil)
        }
    }

    /// Waits up to `timeout` for the value.
    /// - Throws: `TimedOut`, or `CancellationError`.
    package func value(within timeout: Duration) async throws -> Value {
        try await value(until: .now + timeout)
    }

    /// Waits for the value until `deadline`.
    /// - Throws: `TimedOut`, or `CancellationError`.
    package func value(until deadline: ContinuousClock.Instant) async throws -> Value {
        while true {
            if let value = current { return value }
            try Task.checkCancellation()
            guard deadline > .now else { throw TimedOut() }
            await waitForChange(until: deadline)
        }
    }

    /// Waits for the value until `clock` reaches `deadline`.
    /// - Throws: `TimedOut`, or `CancellationError`.
    package func value(until deadline: ContinuousClock.Instant, clock: any MonotonicClock) async throws
        -> Value
    {
        if clock is ContinuousClock { return try await value(until: deadline) }
        return try await withThrowingTaskGroup(of: Value.self) { group in
            group.addTask { try await self.value() }
            group.addTask {
                try await clock.sleep(until: deadline, tolerance: nil)
                throw TimedOut()
            }
            defer { group.cancelAll() }
            guard let first = try await group.next() else { throw TimedOut() }
            return first
        }
    }

    private func waitForChange(until deadline: ContinuousClock.Instant?) async {
        let id = state.withLock { state in
            state.nextWaiter += 1
            return state.nextWaiter
        }
        let timer = deadline.map { DeadlineTimer(at: $0) { self.resume(id) } }
        defer { timer?.cancel() }
        await withTaskCancellationHandler {
            await withCheckedContinuation { continuation in
                let waits = state.withLock { state in
                    guard state.value == nil, !Task.isCancelled, deadline.map({ $0 > .now }) ?? true else {
                        return false
                    }
                    state.waiters[id] = continuation
                    return true
                }
                if !waits { continuation.resume() }
            }
        } onCancel: {
            resume(id)
        }
    }

    private func resume(_ waiter: UInt64) {
        state.withLock { $0.waiters.removeValue(forKey: waiter) }?.resume()
    }
}
