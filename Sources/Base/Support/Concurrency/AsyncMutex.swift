import DequeModule
import Synchronization

/// A lock that may be held across suspension points. Callers acquire it in the order of their arrival.
///
/// It is not reentrant, and cancellation does not end the wait for it.
package final class AsyncMutex: Sendable {
    private struct State {
        var isTaken = false
        var waiting = Deque<CheckedContinuation<Void, Never>>()
    }
    private let state = Mutex(State())

    package init() {}

    /// The number of callers that are waiting for the lock.
    package var waiterCount: Int { state.withLock { $0.waiting.count } }

    /// Runs `body` while holding the lock.
    package func locked<Result: Sendable>(_ body: () async throws -> Result) async rethrows -> Result {
        await enter()
        defer { leave() }
        return try await body()
    }

    /// Runs `body` while holding the lock, unless that would mean waiting.
    /// - Returns: nil when the lock is held.
    package func lockedIfFree<Result: Sendable>(
        _ body: () async throws -> Result
    ) async rethrows -> Result? {
        let isFree = state.withLock { state in
            defer { state.isTaken = true }
            return !state.isTaken
        }
        guard isFree else { return nil }
        defer { leave() }
        return try await body()
    }

    private func enter() async {
        await withCheckedContinuation { continuation in
            let free = state.withLock { state in
                if state.isTaken { state.waiting.append(continuation) }
                defer { state.isTaken = true }
                return !state.isTaken
            }
            if free { continuation.resume() }
        }
    }

    private func leave() {
        let next = state.withLock { state in
            let next = state.waiting.popFirst()
            if next == nil { state.isTaken = false }
            return next
        }
        next?.resume()
    }
}
