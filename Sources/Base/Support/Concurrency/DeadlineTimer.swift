import DequeModule
import Synchronization

/// Runs a short job at a deadline, unless it is canceled first.
///
/// Nearly all timeouts are canceled. A sleeping task for each would cost several thread switches, so all timers share
/// one that sleeps until the earliest deadline.
package struct DeadlineTimer: Sendable {
    private typealias Instant = ContinuousClock.Instant

    private struct Schedule {
        /// Sorted by deadline, and then by ID.
        var jobs: Deque<(timer: DeadlineTimer, job: @Sendable () -> Void)> = []
        /// The deadlines for which tasks are sleeping, the earliest last.
        var alarms: [Instant] = []

        func position(of timer: DeadlineTimer) -> Int {
            jobs.partitioningIndex { ($0.timer.deadline, $0.timer.id) >= (timer.deadline, timer.id) }
        }

        /// Starts a task unless one already wakes in time for the first job.
        mutating func arm() {
            guard let first = jobs.first?.timer.deadline, alarms.last.map({ first < $0 }) ?? true else {
                return
            }
            alarms.append(first)
            Task.detached {
                try? await Task.sleep(until: first, tolerance: .zero)
                DeadlineTimer.fire(first)
            }
        }
    }

    private static let schedule = Mutex(Schedule())
    private static let count = Atomic<UInt64>(0)

    private let deadline: Instant
    private let id = DeadlineTimer.count.wrappingAdd(1, ordering: .relaxed).newValue

    package init(at deadline: ContinuousClock.Instant, _ job: @escaping @Sendable () -> Void) {
        self.deadline = deadline
        let timer = self
        Self.schedule.withLock { schedule in
            schedule.jobs.insert((timer, job), at: schedule.position(of: timer))
            schedule.arm()
        }
    }

    /// The job may still run if its deadline has passed.
    package func cancel() {
        let job = Self.schedule.withLock { schedule -> (@Sendable () -> Void)? in
            let position = schedule.position(of: self)
            guard position < schedule.jobs.count, schedule.jobs[position].timer.id == id else { return nil }
            return schedule.jobs.remove(at: position).job
        }
        // Releasing what the job captured may cancel other timers.
        withExtendedLifetime(job) {}
    }

    private static func fire(_ alarm: Instant) {
        let due = schedule.withLock { schedule -> [@Sendable () -> Void] in
            let now = Instant.now
            let due = schedule.jobs.prefix { $0.timer.deadline <= now }.map(\.job)
            schedule.jobs.removeFirst(due.count)
            schedule.alarms.removeAll { $0 == alarm }
            schedule.arm()
            return due
        }
        for job in due { job() }
    }
}
