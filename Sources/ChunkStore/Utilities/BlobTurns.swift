import Support
import Synchronization

/// Lets the background thread index, deduplicate or rehydrate one blob at a time. A large layer occupies it for minutes,
/// so indexing, which loses nothing but time, gives way to eviction.
final class BlobTurns: Sendable {
    let throttle: Throttle
    private let turn = AsyncMutex()
    /// Held by the work that cannot be interrupted, also while it waits for its turn.
    private let rewriting = AsyncMutex()
    private let isInterrupting = Atomic(false)

    init(throttle: Throttle) { self.throttle = throttle }

    /// Waits for a turn, and runs work that cannot be interrupted.
    func run<Result: Sendable>(_ body: () async throws -> Result) async rethrows -> Result {
        try await rewriting.locked { try await turn.locked(body) }
    }

    /// Runs work that stops when its `pace` returns false. After an interruption, it starts again in a later turn,
    /// in which it cannot be interrupted. Frequent evictions would otherwise keep it from ever finishing.
    /// - Parameter body: returns nil if it has no result, as when it was stopped.
    func runInterruptibly<Result: Sendable>(
        _ body: (_ pace: @escaping @Sendable (Int) -> Bool) async throws -> Result?
    ) async rethrows {
        let pace: @Sendable (Int) -> Bool = { [self] bytes in
            throttle.spend(bytes) { isInterrupted } && !isInterrupted
        }
        guard !throttle.isStopped else { return }
        let isPending = try await turn.locked { try await body(pace) == nil && isInterrupted }
        if isPending, !throttle.isStopped { _ = try await run { try await body(pace) } }
    }

    /// Runs `body` in place of interruptible work.
    /// - Returns: nil if other work has the turn or is waiting for it.
    func interrupt<Result: Sendable>(_ body: () async throws -> Result) async rethrows -> Result? {
        try await rewriting.lockedIfFree {
            isInterrupting.store(true, ordering: .relaxed)
            throttle.wake()
            return try await turn.locked {
                isInterrupting.store(false, ordering: .relaxed)
                return try await body()
            }
        }
    }

    private var isInterrupted: Bool { isInterrupting.load(ordering: .relaxed) }
}
