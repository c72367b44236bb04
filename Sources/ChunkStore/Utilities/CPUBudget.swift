import Glibc
import Support
import Synchronization

/// The CPU time that indexing, deduplication and the scrub may use together.
///
/// Times are in nanoseconds.
final class CPUBudget: Sendable {
    private struct State {
        var bucket: TokenBucket
        /// The CPU time of each thread at its last call.
        var threads: [pthread_t: UInt64] = [:]
    }

    /// A thread may have done other work since its last call, so one call is charged at most this much.
    private static let longestStep: UInt64 = 1_000_000_000
    /// A shorter wait is left to the next call, which saves wake-ups.
    private static let shortestWait: UInt64 = 50_000_000

    private let longestDebt: UInt64
    private let state: Mutex<State>

    /// - Parameters:
    ///   - cores: the long-term share of one core.
    ///   - burst: the idle time whose share may be used at once.
    ///   - longestDebt: work that does not wait is no longer charged once other work must wait this long.
    init(
        cores: Double = 0.5, burst: Duration = .seconds(60), longestDebt: Duration = .seconds(60),
        now: UInt64 = monotonicNanoseconds()
    ) {
        self.longestDebt = longestDebt.nanoseconds
        let bucket = TokenBucket(rate: Int64(cores * 1e9), burst: burst, isFull: true, now: now)
        state = Mutex(State(bucket: bucket))
    }

    /// Charges the CPU time that the calling thread has used since its last call.
    /// - Returns: how long the thread must wait.
    func chargeThread(now: UInt64) -> UInt64 {
        var time = timespec()
        clock_gettime(CLOCK_THREAD_CPUTIME_ID, &time)
        let total = UInt64(time.tv_sec) * 1_000_000_000 + UInt64(time.tv_nsec)
        let before = state.withLock { $0.threads.updateValue(total, forKey: pthread_self()) } ?? total
        return charge(min(total - min(before, total), Self.longestStep), now: now)
    }

    /// Returns how long to wait after using this much CPU time.
    func charge(_ used: UInt64, now: UInt64) -> UInt64 {
        let wait = state.withLock { state in
            let debt = state.bucket.spend(0, now: now)
            return debt < longestDebt ? state.bucket.spend(Int(used), now: now) : debt
        }
        return wait < Self.shortestWait ? 0 : wait
    }
}
