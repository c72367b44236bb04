import Support
import Synchronization

/// Suspends a task in `wait`, runs `wake`, and cancels the task from another thread while `wake` resumes it.
///
/// Returns false if the cancellation blocks, or if the task is not resumed. A cancellation blocks if `wake`
/// holds a lock that the cancellation handler takes, which can deadlock both threads.
package func canCancelDuringResumption(
    wait: @escaping @Sendable () async -> Void, wake: @escaping @Sendable () async -> Void
) -> Bool {
    let waiter = ManualExecutor()
    let task = Task(executorPreference: waiter) { await wait() }
    waiter.runUntilIdle()

    let hasCancelled = Monitor(false)
    let hasCancelledInTime = Watched(false)
    waiter.atNextEnqueue {
        try? Thread(name: "cancel") {
            task.cancel()
            hasCancelled.update { $0 = true }
        }.detach()
        let deadline = monotonicNanoseconds() + 30_000_000_000
        let isInTime = hasCancelled.wait {
            $0 || monotonicNanoseconds() >= deadline ? .done($0) : .until(deadline)
        }
        hasCancelledInTime.update { $0 = isInTime }
    }
    let waker = ManualExecutor()
    Task(executorPreference: waker) { await wake() }
    waker.runUntilIdle()
    waiter.runUntilIdle()
    return hasCancelledInTime.value
}

/// Runs its jobs only in `runUntilIdle`, on the calling thread.
private final class ManualExecutor: TaskExecutor {
    private let jobs = Mutex<[UnownedJob]>([])
    private let hook = Mutex<(@Sendable () -> Void)?>(nil)

    func atNextEnqueue(_ body: @escaping @Sendable () -> Void) { hook.withLock { $0 = body } }

    func enqueue(_ job: consuming ExecutorJob) {
        let job = UnownedJob(job)
        hook.withLock { $0.take() }?()
        jobs.withLock { $0.append(job) }
    }

    func runUntilIdle() {
        while let job = jobs.withLock({ $0.popLast() }) { job.runSynchronously(on: asUnownedTaskExecutor()) }
    }
}
