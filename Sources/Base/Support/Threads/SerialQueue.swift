import DequeModule
import Synchronization

/// Runs jobs one at a time, in order, on the threads of a pool. An idle queue occupies no thread. Without a
/// pool, jobs run on the thread that submits to the idle queue, so they must be short.
package final class SerialQueue: Sendable {
    private struct State {
        var jobs = Deque<BlockingPool.Job>()
        var running = false
    }
    private let pool: BlockingPool?
    private let state = Mutex(State())

    package init(on pool: BlockingPool?) {
        self.pool = pool
    }

    package func submit(_ job: @escaping BlockingPool.Job) {
        if append(job) { start() }
    }

    /// Enqueues a job without running it. It is safe to call while holding locks that jobs acquire.
    /// - Returns: True if the queue was idle. The caller must then call `start` after releasing those locks.
    package func append(_ job: @escaping BlockingPool.Job) -> Bool {
        state.withLock { state in
            state.jobs.append(job)
            defer { state.running = true }
            return !state.running
        }
    }

    /// Runs the jobs that `append` enqueued.
    package func start() {
        guard let pool else {
            while let job = next() { job() }
            return
        }
        pool.submit { self.runSome() }
    }

    /// Waits until everything submitted so far has run.
    package func drained() async {
        guard state.withLock({ $0.running }) else { return }
        await withCheckedContinuation { continuation in
            submit { continuation.resume() }
        }
    }

    /// Runs a few jobs, then requeues itself behind other queues so that none of them starves.
    private func runSome() {
        for _ in 0..<4 {
            guard let job = next() else { return }
            job()
        }
        start()
    }

    private func next() -> BlockingPool.Job? {
        state.withLock { state in
            let job = state.jobs.popFirst()
            if job == nil { state.running = false }
            return job
        }
    }
}
