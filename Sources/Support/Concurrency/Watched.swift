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
    package func wait(within timeout: Duration? = nil, until condition: (Value) -> Bool) async throws -> Value
    {
        let deadline = timeout.map { ContinuousClock.now + $0 }
        while true {
            let (value, change) = state.withLock { $0 }
            let rest = deadline.map { $0 - .now }
            if condition(value) || rest.map({ $0 <= .zero }) ?? false { return value }
            if let rest { try? await change.value(within: rest) } else { try await change.value() }
            try Task.checkCancellation()
        }
    }
}
