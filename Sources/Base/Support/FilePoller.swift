/// Waits for changes that other processes make to files.
///
/// One thread runs the checks of all waiting tasks every two seconds. A task wakes only when its check succeeds.
package enum FilePoller {
    private struct Waiter {
        let check: @Sendable () -> Bool
        let continuation: CheckedContinuation<Bool, Never>
        let isCancelled: Watched<Bool>
    }

    private struct Inbox {
        var waiters: [Waiter] = []
        var hasCancellation = false
    }

    private static let interval = Duration.seconds(2)
    private static let inbox = Monitor(Inbox())
    private static let thread = try? Thread(name: "file-poller") { poll() }

    /// Waits until a check succeeds. The first one runs after at most two seconds.
    /// - Parameter check: may block briefly. It never runs after this function has returned.
    /// - Returns: false if the task is cancelled first.
    package static func wait(until check: @escaping @Sendable () -> Bool) async -> Bool {
        guard thread != nil else { return await waitWithoutThread(until: check) }
        let isCancelled = Watched(false)
        return await withTaskCancellationHandler {
            await withCheckedContinuation { continuation in
                let waiter = Waiter(check: check, continuation: continuation, isCancelled: isCancelled)
                inbox.update { $0.waiters.append(waiter) }
            }
        } onCancel: {
            isCancelled.update { $0 = true }
            inbox.update { $0.hasCancellation = true }
        }
    }

    private static func waitWithoutThread(until check: @escaping @Sendable () -> Bool) async -> Bool {
        var hasSucceeded = false
        await PeriodicTask.run(after: interval) {
            hasSucceeded = (try? await StateFile.onThread(check)) == true
            return hasSucceeded ? nil : interval
        }
        return hasSucceeded
    }

    private static func poll() {
        let period = UInt64(interval / .nanoseconds(1))
        var waiters: [Waiter] = []
        var nextRound = monotonicNanoseconds() + period
        while true {
            waiters += takeNewWaiters(until: nextRound)
            let isDue = monotonicNanoseconds() >= nextRound
            waiters.removeAll { waiter in
                let isCancelled = waiter.isCancelled.value
                guard isCancelled || isDue && waiter.check() else { return false }
                waiter.continuation.resume(returning: !isCancelled)
                return true
            }
            if isDue { nextRound = monotonicNanoseconds() + period }
        }
    }

    /// Blocks until a task starts to wait or is cancelled, or until the deadline.
    private static func takeNewWaiters(until deadline: UInt64) -> [Waiter] {
        inbox.wait { inbox in
            let hasNews = !inbox.waiters.isEmpty || inbox.hasCancellation
            guard hasNews || monotonicNanoseconds() >= deadline else { return .until(deadline) }
            return .done(exchange(&inbox, with: Inbox()).waiters)
        }
    }
}
