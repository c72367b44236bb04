import Support
import Synchronization

/// A value read from files that may be rewritten while the node runs, such as a token renewed by a timer or a
/// secret replaced by an orchestrator. A caller whose value was rejected triggers a reload.
public final class Reloadable<Value: Sendable & Equatable>: Sendable {
    private struct State {
        var value: Value
        var readAt: ContinuousClock.Instant?
    }

    private struct Reading: Hashable {}

    private let state: Mutex<State>
    private let pause: Duration
    private let timeout: Duration
    private let read: @Sendable () async -> Value?
    private let readings = SingleFlight<Reading, Void>()

    /// - Parameters:
    ///   - pause: The minimum time between reloads, regardless of the number of rejections.
    ///   - timeout: The maximum time to wait for a reload, because the files may be on a network share that
    ///     hangs.
    ///   - read: Reads the files. If it returns nil, the current value is kept.
    public init(
        _ value: Value, pause: Duration = .seconds(1), timeout: Duration = .seconds(5),
        read: @escaping @Sendable () async -> Value?
    ) {
        state = Mutex(State(value: value))
        (self.pause, self.timeout, self.read) = (pause, timeout, read)
    }

    public var current: Value { state.withLock { $0.value } }

    /// - Returns: The current value, after a reload if one is due, or nil if it still equals `refused`.
    public func renewed(_ refused: Value) async -> Value? {
        let isDue = state.withLock { state in
            state.value == refused && state.readAt.map { $0 + pause <= .now } ?? true
        }
        // A caller that is cancelled while waiting gets the previous value.
        if isDue { _ = try? await readings.run(Reading(), within: timeout) { await self.readAgain() } }
        let now = current
        return now == refused ? nil : now
    }

    private func readAgain() async {
        let value = await read()
        state.withLock { state in
            state.readAt = .now
            if let value { state.value = value }
        }
    }
}
