import Synchronization

/// A value for whose changes tasks can wait.
package final class Watched<Value: Sendable>: Sendable {
    private let state: Mutex<(value: Value, change: OneShot<Void>)>

    package init(_ value: Value) { state = Mutex((value, OneShot())) }

    package var value: Value { state.withLock { $0.value } }

    @discardableResult
    package func update<Result: Sendable>(_ body: (inout Value) -> Result) -> Result {
        let (result, change) = state.withLock { state in
            defer { state.change = OneShot() }
            return (body(&state.value), state.change)
        }
        change.fulfil(())
        return result
    }

    /// Returns the value as soon as it meets the condition, or the current value after the timeout.
    /// - Throws: `CancellationError`.
    @discardableResult
    package func wait(
        within timeout: Duration? = nil, clock: any MonotonicClock = ContinuousClock(),
        until condition: (Value) -> Bool
    ) async throws -> Value {
        let deadline = timeout.map { clock.now + $0 }
        while true {
            let (value, change) = state.withLock { $0 }
            if condition(value) || deadline.map({ $0 <= clock.now }) ?? false { return value }
            if let deadline {
                try? await change.value(until: deadline, clock: clock)
            } else {
                try await change.value()
            }
            try Task.checkCancellation()
        }
    }
}
