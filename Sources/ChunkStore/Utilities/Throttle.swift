import Support

/// Keeps blocking work on dedicated threads within a budget of CPU time, and can stop it immediately.
final class Throttle: Sendable {
    private struct State {
        var reads: TokenBucket?
        var isStopped = false
        /// The number of callers in `hurrying`. While there are any, the limits are suspended.
        var hurries = 0
        var postponement = Postponement()
        var clients: (load: ClientLoad, pause: Duration)?
    }
    /// How often paused work checks whether clients are still busy.
    private static let sampleInterval = Duration.seconds(1)
    /// A shorter wait for the rate of reads is left to a later call, in nanoseconds. Many short bursts take far more CPU
    /// time than a few long ones, because each needs a wake-up and begins with cold caches.
    private static let shortestReadWait: UInt64 = 500_000_000

    private let budget: CPUBudget
    private let state: Monitor<State>

    /// - Parameter rate: a limit in bytes per second that applies in addition to the budget.
    init(budget: CPUBudget, rate: Int64? = nil) {
        self.budget = budget
        state = Monitor(State(reads: rate.map { TokenBucket(rate: $0, now: monotonicNanoseconds()) }))
    }

    var isStopped: Bool { state.update(waking: .none) { $0.isStopped } }

    /// Whether a caller is waiting for the work.
    var isHurried: Bool { state.update(waking: .none) { $0.hurries > 0 } }

    /// Wakes all waiters and makes all future calls report that the work should stop.
    func stop() { state.update(waking: .all) { $0.isStopped = true } }

    /// Accounts for the calling thread's CPU time and for `bytes` read, and waits as long as the limits require.
    /// Blocks.
    /// - Parameter skipsWait: is asked after `wake`, and at least once a second. The work is charged even if it does not
    ///   wait, so that other work pauses afterwards.
    /// - Returns: false if the work should stop.
    func spend(_ bytes: Int, skipsWait: () -> Bool = { false }) -> Bool {
        let now = monotonicNanoseconds()
        let forReads = state.update(waking: .none) { $0.reads?.spend(bytes, now: now) ?? 0 }
        let deadline =
            now + max(forReads < Self.shortestReadWait ? 0 : forReads, budget.chargeThread(now: now))
        return state.wait { state in
            if state.isStopped { return .done(false) }
            let now = monotonicNanoseconds()
            if state.clients?.load.sample(now: now) == true, let pause = state.clients?.pause {
                state.postponement.extend(by: pause, now: now)
            }
            let deadline = max(deadline, state.postponement.end)
            if state.hurries > 0 || now >= deadline || skipsWait() { return .done(true) }
            return .until(min(deadline, now + Self.sampleInterval.nanoseconds))
        }
    }

    /// Makes all waiters check whether they may continue.
    func wake() { state.update(waking: .all) { _ in } }

    /// Postpones the work by `pause` whenever clients keep the node busy.
    func yield(to load: ClientLoad, pause: Duration) {
        state.update(waking: .none) { $0.clients = (load, pause) }
    }

    /// Pauses the work for `duration` from now, unless a caller is waiting for it.
    func postpone(by duration: Duration) {
        state.update(waking: .none) { $0.postponement.extend(by: duration, now: monotonicNanoseconds()) }
    }

    /// Suspends the limits while `body` runs, because a caller is waiting for the space that the work
    /// frees. Its CPU time is still charged.
    func hurrying<Result: Sendable>(_ body: () async throws -> Result) async rethrows -> Result {
        state.update(waking: .all) { $0.hurries += 1 }
        defer { state.update(waking: .none) { $0.hurries -= 1 } }
        return try await body()
    }
}
