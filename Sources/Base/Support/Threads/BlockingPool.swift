import DequeModule
import Glibc
import Synchronization

/// A few threads for blocking work, so that the cooperative pool and the event loops never wait for a disk.
package final class BlockingPool: Sendable {
    package typealias Job = @Sendable () -> Void

    private struct State {
        var jobs = Deque<Job>()
        var stopped = false
    }
    private let state = Monitor(State())
    private let threads: [Thread]

    /// - Parameter yields: Whether the threads lower their scheduling priority, starting with their first
    ///   job.
    package init(name: String, threads count: Int, yields: Bool = false) throws(ThreadError) {
        let state = state
        var threads: [Thread] = []
        for number in 0..<count {
            threads.append(try Thread(name: "\(name)-\(number)") { BlockingPool.work(state, yields: yields) })
        }
        self.threads = threads
    }

    private static func work(_ state: Monitor<State>, yields: Bool) {
        var yields = yields
        while true {
            let job: Job? = state.wait { state in
                if let job = state.jobs.popFirst() { return .done(job) }
                return state.stopped ? .done(nil) : .until(nil)
            }
            guard let job else { return }
            // Lower the priority only at the first job, because closing a store also waits for idle threads.
            // The thread then gets a tenth of the CPU share of others, so it still progresses under constant
            // load.
            if yields { _ = nice(10) }
            yields = false
            job()
        }
    }

    /// Runs `job` on one of the threads, in submission order. After `stop`, it runs `job` synchronously so
    /// that no caller waits forever.
    package func submit(_ job: @escaping Job) {
        let accepted = state.update { state in
            if state.stopped { return false }
            state.jobs.append(job)
            return true
        }
        if !accepted { job() }
    }

    /// Runs `work` on one of the threads and returns its result. By then the thread has released everything
    /// that `work` captured or returned, so files among those no longer count as in use for eviction and
    /// deduplication.
    package func run<Result: Sendable>(
        _ work: @escaping @Sendable () throws -> Result
    ) async throws -> Result {
        let call = PoolCall(work)
        await withCheckedContinuation { continuation in
            submit {
                call.perform()
                continuation.resume()
            }
        }
        return try call.takeResult()
    }

    /// Stops the threads after all submitted work is done. It blocks and must not be called from a pool
    /// thread.
    package func stop() {
        state.update(waking: .all) { $0.stopped = true }
        for thread in threads { thread.join() }
    }
}

/// Carries one closure to a pool thread and its result back, and keeps neither after handing it over.
private final class PoolCall<Value: Sendable>: Sendable {
    private let work: Mutex<(@Sendable () throws -> Value)?>
    private let result = Mutex<Result<Value, any Error>?>(nil)

    init(_ work: @escaping @Sendable () throws -> Value) { self.work = Mutex(work) }

    // Not inlined, so that the optimizer cannot move its releases after the caller's `resume`.
    @inline(never)
    func perform() {
        guard let work = work.withLock({ $0.take() }) else { return }
        let outcome = Result { try work() }
        result.withLock { $0 = outcome }
    }

    func takeResult() throws -> Value {
        guard let outcome = result.withLock({ $0.take() }) else {
            preconditionFailure("the call has not run")
        }
        return try outcome.get()
    }
}
