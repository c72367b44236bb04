import ServerTesting
import Testing

@testable import Support

@Suite("Periodic tasks", .timeLimit(.minutes(5)))
struct PeriodicTaskTests {
    private let clock = ManualClock()
    private let runs = Watched(0)

    @Test(arguments: [PeriodicTask.Start.immediately, .afterInterval])
    func runsOncePerIntervalUntilCancelled(start: PeriodicTask.Start) async throws {
        let task = Task {
            await PeriodicTask.run(every: .seconds(10), starting: start, clock: clock) {
                runs.update { $0 += 1 }
            }
        }
        let initialRuns = start == .immediately ? 1 : 0
        try await clock.waitForSleeper(dueIn: .seconds(10))
        #expect(runs.value == initialRuns)
        // Missed runs are not made up for.
        clock.advance(by: .seconds(35))
        try await clock.waitForSleeper(dueIn: .seconds(10))
        task.cancel()
        await task.value
        #expect(runs.value == initialRuns + 1)
    }

    @Test(arguments: [
        (1000, 3, 1000), (1000, 700, 1600), (2000, 1003, 2803), (60_000, 1500, 60_000), (300, 7, 307),
    ])
    func regularDelaysMoveTowardsSharedWakeUps(delay: Int, start: Int, end: Int) {
        let next = PeriodicTask.nextRun(after: .milliseconds(delay), from: .milliseconds(start))
        #expect(next == .milliseconds(end))
    }

    @Test func waitsForReturnedDelayFromEndOfRunAndStopsAtNil() async throws {
        let task = Task {
            var backoff = Backoff(initial: .seconds(1), maximum: .seconds(60))
            await PeriodicTask.run(after: .seconds(7), clock: clock) {
                runs.update { $0 += 1 }
                clock.advance(by: .seconds(100))
                return backoff.failures < 2 ? backoff.next() : nil
            }
        }
        for seconds in [7, 1, 2] {
            try await clock.waitForSleeper(dueIn: .seconds(seconds))
            clock.advance(by: .seconds(seconds))
        }
        await task.value
        #expect(runs.value == 3)
    }

    @Test func doesNotRunInCancelledTask() async {
        await Task {
            withUnsafeCurrentTask { $0?.cancel() }
            await PeriodicTask.run(every: .seconds(1), clock: clock) { runs.update { $0 += 1 } }
        }.value
        #expect(runs.value == 0)
    }
}
