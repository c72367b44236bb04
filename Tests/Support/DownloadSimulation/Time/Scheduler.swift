import Glibc
import Support
import Synchronization

/// Runs all tasks of the process on the main thread, and advances the time only when nothing else can happen.
/// Computation and disk access therefore take no virtual time.
final class Scheduler {
    private struct Jobs {
        var ready: [UnownedJob] = []
        /// The jobs that other threads have made ready. They run once those threads sleep, which keeps their order
        /// independent of the threads' speed.
        var ofOtherThreads: [UnownedJob] = []
    }

    private typealias Hook = @convention(c) (_ job: UnsafeRawPointer, _ original: UnsafeRawPointer) -> Void

    private static let jobs = Mutex(Jobs())
    private static let mainThread = pthread_self()
    /// The runtime represents its global executor as two zero words.
    private static let globalExecutor = unsafeBitCast((0, 0), to: UnownedSerialExecutor.self)

    private let threads = ThreadWatch()

    /// Takes over the global executor. Create one scheduler, on the main thread, before the first task.
    init() {
        _ = Self.mainThread
        guard let hook = dlsym(nil, "swift_task_enqueueGlobal_hook") else {
            fatalError("the Swift runtime has no hook for its global executor")
        }
        hook.assumingMemoryBound(to: Hook?.self).pointee = { job, _ in
            Scheduler.enqueue(unsafeBitCast(job, to: UnownedJob.self))
        }
    }

    private static func enqueue(_ job: UnownedJob) {
        let isOwn = pthread_self() == mainThread
        jobs.withLock { if isOwn { $0.ready.append(job) } else { $0.ofOtherThreads.append(job) } }
    }

    /// Runs `work` and all other tasks until `work` returns. While there is no timer, it waits in real time, as
    /// opening and closing a store require.
    func run<Value: Sendable>(
        in time: VirtualTime? = nil, _ work: @escaping @Sendable () async throws -> Value
    ) throws -> Value {
        let result = OneShot<Result<Value, any Error>>()
        Task.detached {
            do { result.fulfil(.success(try await work())) } catch { result.fulfil(.failure(error)) }
        }
        while true {
            settle()
            if let result = result.current { return try result.get() }
            if time?.advance() != true { usleep(200) }
        }
    }

    /// Returns when no task and no thread has work.
    private func settle() {
        while true {
            let ready = Self.jobs.withLock { exchange(&$0.ready, with: []) }
            for job in ready { job.runSynchronously(on: Self.globalExecutor) }
            guard ready.isEmpty else { continue }
            while !threads.areOthersAsleep() { usleep(20) }
            let isSettled = Self.jobs.withLock { jobs in
                jobs.ready = exchange(&jobs.ofOtherThreads, with: [])
                return jobs.ready.isEmpty
            }
            if isSettled { return }
        }
    }
}
