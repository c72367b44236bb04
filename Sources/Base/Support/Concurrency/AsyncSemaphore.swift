import Synchronization

/// Limits how many tasks do something at once. Waiting tasks are admitted in order.
package final class AsyncSemaphore: Sendable {
    private let state: Mutex<(free: Int, waiting: [OneShot<Bool>])>

    package init(_ count: Int) { state = Mutex((count, [])) }

    /// - Throws: `CancellationError` if the task is canceled while it waits, or the error of `body`.
    package func withPermit<Value>(_ body: () async throws -> Value) async throws -> Value {
        let turn = OneShot<Bool>()
        state.withLock { state in
            guard state.free > 0 else { return state.waiting.append(turn) }
            state.free -= 1
            turn.fulfil(true)
        }
        // The permit may arrive together with the cancellation.
        if (try? await turn.value()) == nil, turn.fulfil(false) { throw CancellationError() }
        defer { release() }
        return try await body()
    }

    private func release() {
        state.withLock { state in
            while !state.waiting.isEmpty { if state.waiting.removeFirst().fulfil(true) { return } }
            state.free += 1
        }
    }
}
