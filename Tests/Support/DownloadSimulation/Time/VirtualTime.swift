import Support
import Synchronization

/// The time of one simulation and its timers. It moves in whole milliseconds.
final class VirtualTime: Sendable {
    private struct Timer {
        let id: Int
        let due: Int
        let continuation: CheckedContinuation<Void, any Error>
    }

    private struct State {
        var milliseconds = 0
        /// The latest first. Timers that are due together fire in the order of their creation.
        var timers: [Timer] = []
        var lastID = 0
    }

    /// A year ahead, so that code which also reads the real clock fails on every run.
    let origin = ContinuousClock.now + .seconds(365 * 86_400)
    private let state = Mutex(State())

    var milliseconds: Int { state.withLock { $0.milliseconds } }
    var seconds: Double { Double(milliseconds) / 1000 }
    var timerCount: Int { state.withLock { $0.timers.count } }

    /// Sleeps until a time in seconds, which is rounded up.
    func sleep(until seconds: Double) async throws {
        try await sleep(untilMillisecond: Int((seconds * 1000 - 1e-6).rounded(.up)))
    }

    func sleep(untilMillisecond due: Int) async throws {
        let id = state.withLock { state in
            state.lastID += 1
            return state.lastID
        }
        try await withTaskCancellationHandler {
            try await withCheckedThrowingContinuation {
                (continuation: CheckedContinuation<Void, any Error>) in
                let result = state.withLock { state -> Result<Void, any Error>? in
                    if Task.isCancelled { return .failure(CancellationError()) }
                    if due <= state.milliseconds { return .success(()) }
                    let position = state.timers.partitioningIndex { $0.due <= due }
                    state.timers.insert(Timer(id: id, due: due, continuation: continuation), at: position)
                    return nil
                }
                if let result { continuation.resume(with: result) }
            }
        } onCancel: {
            let timer = state.withLock { state in
                state.timers.lastIndex { $0.id == id }.map { state.timers.remove(at: $0) }
            }
            timer?.continuation.resume(throwing: CancellationError())
        }
    }

    /// Moves to the next timers and fires them. Returns false if there is none.
    func advance() -> Bool {
        let fired = state.withLock { state in
            var fired: [Timer] = []
            state.milliseconds = state.timers.last?.due ?? state.milliseconds
            while state.timers.last?.due == state.milliseconds { fired.append(state.timers.removeLast()) }
            return fired
        }
        for timer in fired { timer.continuation.resume() }
        return !fired.isEmpty
    }
}
