import Support
import Synchronization

/// Runs the ranked transfer from peers in its own task, so that it can be paused while a delta is ahead.
final class PlainPieces: Sendable {
    private struct Run {
        let task: Task<Void, Never>
        let result: OneShot<Result<Void, any Error>>
    }

    private let fetch: @Sendable () async throws -> Void
    private let current = Mutex<Run?>(nil)

    init(_ fetch: @escaping @Sendable () async throws -> Void) { self.fetch = fetch }

    /// Starts the transfer, unless it runs or has ended by itself.
    func start() {
        current.withLock { current in
            guard current == nil else { return }
            let result = OneShot<Result<Void, any Error>>()
            let task = Task { [fetch] in
                do {
                    try await fetch()
                    result.fulfil(.success(()))
                } catch { result.fulfil(.failure(error)) }
            }
            current = Run(task: task, result: result)
        }
    }

    /// Stops the transfer. The bytes that it has received are kept.
    func pause() async {
        let task = current.withLock { $0.take() }?.task
        task?.cancel()
        await task?.value
    }

    /// Returns how the transfer has ended, or nil if it is paused or does not end in time.
    /// - Throws: `CancellationError`.
    func result(within timeout: Duration, clock: any MonotonicClock) async throws -> Result<Void, any Error>?
    {
        guard let result = current.withLock({ $0?.result }) else { return nil }
        if timeout > .zero { _ = try? await result.value(until: clock.now + timeout, clock: clock) }
        try Task.checkCancellation()
        return result.current
    }

    /// Fetches all missing bytes.
    func finish() async throws {
        start()
        try await current.withLock { $0?.result }?.value().get()
    }
}
