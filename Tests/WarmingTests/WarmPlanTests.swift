import Bandwidth
import Foundation
import ServerTesting
import StatusReport
import Testing

@testable import NodeConfig
@testable import Prefetch
@testable import Warming

private let (minute, hour, day) = (60, 3600, 86_400)

/// Performs attempts as `ScheduledWarming` does, for one list that starts daily at 22:00 UTC.
private struct Scheduler {
    /// An hour before a scheduled start.
    static let start = Date(timeIntervalSince1970: Double(21_000 * day + 21 * hour))

    var list = WarmSettings()
    var plan = WarmPlan(localTime: Self.utc)
    var now: WarmPlan.Time = (Self.start, .now)

    var status: NodeStatus.Warming? { plan.status(of: list.name, at: now) }
    var record: WarmRecord? { plan.records[list.name] }
    var mayContinue: Bool { plan.mayContinue(list.name, at: now.date) }

    /// - Parameter end: minutes since midnight.
    init(until end: Int? = nil) throws {
        list.name = "nightly"
        list.times = WarmSchedule([try WarmSchedule.Start(parsing: "22:00")], until: end)
        reload()
    }

    private static func utc(_ date: Date) -> WeekTime {
        let seconds = Int(date.timeIntervalSince1970)
        return WeekTime(day: (seconds / day + 3) % 7, minute: seconds % day / minute)
    }

    mutating func reload() { plan.apply([list], records: plan.records, at: now.date) }

    mutating func restart() {
        let records = plan.records
        plan = WarmPlan(localTime: Self.utc)
        plan.apply([list], records: records, at: now.date)
    }

    mutating func advance(_ seconds: Int) {
        now = (now.date + Double(seconds), now.instant + .seconds(seconds))
    }

    mutating func begin(after seconds: Int = 0) -> Bool {
        advance(seconds)
        return plan.begin(list, at: now)
    }

    @discardableResult
    mutating func finish(_ summary: PrefetchPlan.Summary?) -> WarmRecord? {
        plan.finish(list.name, began: now.date, summary: summary, at: now)
    }

    /// Returns whether the list was due.
    @discardableResult
    mutating func run(after seconds: Int = 0, failures: [String] = []) -> Bool {
        guard begin(after: seconds) else { return false }
        finish(mayContinue ? PrefetchPlan.Summary(failures: failures) : nil)
        return true
    }

    /// Tries a run after each delay, and returns whether the list was due.
    mutating func runs(after delays: Int..., failures: [String] = []) -> [Bool] {
        delays.map { run(after: $0, failures: failures) }
    }
}

@Suite("The decisions of [[warm]]")
struct WarmPlanTests {
    @Test func runsOnceForEachStartAndOnceForAllMissedOnes() throws {
        var scheduler = try Scheduler()
        #expect(scheduler.status?.startsInSeconds == hour && scheduler.status?.endedSecondsAgo == nil)
        #expect(
            scheduler.runs(after: 0, hour - 1, 1, 0, day - 1, 1) == [false, false, true, false, false, true])
        scheduler.advance(5 * day + hour)
        scheduler.restart()
        #expect(scheduler.runs(after: 0, 0) == [true, false])
        scheduler.restart()
        #expect(scheduler.runs(after: hour) == [false])
    }

    @Test func retriesFiveTimesWithBackoffAndThenWaitsForTheNextStart() throws {
        var scheduler = try Scheduler()
        scheduler.run(after: hour, failures: ["timeout"])
        for delay in [300, 600, 1200, 2400, 4800] {
            #expect(scheduler.status?.startsInSeconds == delay && scheduler.record?.began == nil)
            #expect(scheduler.runs(after: delay - 1, 1, failures: ["timeout"]) == [false, true])
        }
        #expect(scheduler.status?.startsInSeconds == day - 9300)
        #expect(scheduler.runs(after: day - 9301, 1, failures: ["timeout"]) == [false, true])
        #expect(scheduler.status?.startsInSeconds == 300)
        #expect(scheduler.runs(after: 300, 600) == [true, false])
        #expect(scheduler.status?.failedFiles == 0 && scheduler.status?.lastFailure == nil)
    }

    @Test(arguments: [(hour - 1, true), (hour, false), (-hour, true)])
    func anAttemptLastsUntilItsWindowEnds(clockChange: Int, continues: Bool) throws {
        var scheduler = try Scheduler(until: 23 * 60)
        #expect(scheduler.begin(after: hour) == true)
        scheduler.now.date += Double(clockChange)
        #expect(scheduler.mayContinue == continues)
    }

    @Test func retriesShareTheWindowOfTheFirstAttempt() throws {
        var scheduler = try Scheduler(until: 22 * 60 + 10)
        #expect(scheduler.runs(after: hour, 300, failures: ["timeout"]) == [true, true])
        #expect(scheduler.begin(after: 600) == true)
        #expect(!scheduler.mayContinue)
        #expect(scheduler.finish(nil)?.failure == "timeout")
        #expect(scheduler.status?.endedSecondsAgo == 600)
        #expect(scheduler.runs(after: day - 901) == [false])
        #expect(scheduler.begin(after: 1) == true)
        #expect(scheduler.mayContinue)
    }

    @Test(arguments: [false, true])
    func aReloadEndsOnlyTheAttemptOfAChangedList(changes: Bool) throws {
        var scheduler = try Scheduler()
        #expect(scheduler.begin(after: hour) == true)
        let old = scheduler.list
        scheduler.list.pins = changes
        scheduler.reload()
        scheduler.plan.update(old.name, progress: WarmProgress())
        #expect(scheduler.mayContinue == !changes)
        #expect((scheduler.finish(PrefetchPlan.Summary()) == nil) == changes)
        #expect(scheduler.plan.begin(old, at: scheduler.now) == false)
        #expect(scheduler.runs(after: 0) == [changes])
    }

    @Test func aRemovedListLosesItsRecord() throws {
        var scheduler = try Scheduler()
        #expect(scheduler.begin(after: 2 * hour) == true)
        scheduler.plan.apply([], records: scheduler.plan.records, at: scheduler.now.date)
        #expect(!scheduler.mayContinue && scheduler.record == nil && scheduler.status == nil)
        scheduler.reload()
        #expect(scheduler.runs(after: 0, 23 * hour) == [false, true])
    }

    @Test(arguments: [false, true])
    func anUnfinishedRunResumesAfterARestart(hasFailed: Bool) throws {
        var scheduler = try Scheduler()
        #expect(scheduler.begin(after: hour) == true)
        if !hasFailed { scheduler.plan.update("nightly", progress: nil) }
        #expect((scheduler.finish(PrefetchPlan.Summary(failures: ["timeout"])) != nil) == hasFailed)
        scheduler.restart()
        #expect(scheduler.runs(after: 0, 0) == [true, false])
    }

    @Test(arguments: [(-30 * day, false), (30 * day, true)])
    func aClockJumpCausesAtMostOneRunAndBlocksNone(jump: Int, runs: Bool) throws {
        var scheduler = try Scheduler()
        scheduler.run(after: hour)
        scheduler.now.date += Double(jump)
        #expect(scheduler.status?.endedSecondsAgo == max(0, jump))
        #expect(scheduler.runs(after: 0, day - 1, 1) == [runs, false, true])
    }

    @Test func aClockJumpDoesNotAdvanceARetry() throws {
        var scheduler = try Scheduler()
        scheduler.run(after: hour, failures: ["timeout"])
        scheduler.now.date += Double(30 * day)
        #expect(scheduler.runs(after: 299, 1) == [false, true])
    }

    @Test func waitsUntilTheClockIsSet() throws {
        var scheduler = try Scheduler()
        scheduler.now.date = Date(timeIntervalSince1970: 0)
        #expect(scheduler.runs(after: 0, day, day) == [false, false, false])
        #expect(scheduler.record == WarmRecord(known: Scheduler.start))
    }

    @Test func reportsProgressAndRecordsTheResult() throws {
        var scheduler = try Scheduler()
        #expect(scheduler.begin(after: hour) == true)
        var progress = WarmProgress()
        progress.files = 3
        scheduler.plan.update("nightly", progress: progress)
        #expect(scheduler.status?.progress?.files == 3 && scheduler.status?.startsInSeconds == nil)
        var summary = PrefetchPlan.Summary(failures: [String(repeating: "x", count: 600), "timeout"])
        summary.files = [10, 20].map { PrefetchPlan.File(name: "a", content: "a", bytes: $0) }
        let expected = WarmRecord(
            known: Scheduler.start, ended: scheduler.now.date, files: 2, bytes: 30, failed: 2,
            failure: String(repeating: "x", count: 500))
        #expect(scheduler.finish(summary) == expected)
        #expect(scheduler.status?.progress == nil && scheduler.status?.failedFiles == 2)
    }

    @Test(arguments: 0..<40 as Range<UInt64>)
    func boundsItsAttemptsAndReturnsToTheSchedule(seed: UInt64) throws {
        var random = SeededRandom(seed: seed)
        var scheduler = try Scheduler(until: Bool.random(using: &random) ? 23 * 60 : nil)
        // The attempts since the last event that allows a new run.
        var (attempts, hasSucceeded) = (0, false)
        func period() -> Int { (Int(scheduler.now.date.timeIntervalSince1970) - 22 * hour) / day }
        for _ in 0..<300 {
            let (event, before) = (Int.random(in: 0..<40, using: &random), period())
            switch event {
            case 0: scheduler.restart()
            case 1: scheduler.list.pins.toggle()
            case 2: scheduler.now.date += Double(Int.random(in: -3 * day...3 * day, using: &random))
            default: scheduler.advance(.random(in: 0..<hour, using: &random))
            }
            scheduler.reload()
            if event <= 2 || period() != before { attempts = 0 }
            if period() != before { hasSucceeded = false }
            let fails = Int.random(in: 0..<8, using: &random) > 0
            guard scheduler.run(failures: fails ? ["timeout"] : []) else { continue }
            attempts += 1
            try #require(attempts <= 6 && !hasSucceeded, "seed \(seed)")
            hasSucceeded = !fails
        }
        scheduler.run(after: 2 * hour)
        let runs = (0..<72).count { _ in scheduler.run(after: hour) }
        #expect(runs == 3 && scheduler.record?.failed == 0, "seed \(seed)")
    }
}
