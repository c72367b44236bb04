import Bandwidth
import FleetModel
import Support
import Testing

@testable import FleetPlan

private let night = WeekTime(day: 0, minute: 23 * 60)
private let noon = WeekTime(day: 0, minute: 12 * 60)
private let postponed = RunStatus(.pending, exitStatus: RunStatus.postponement)

/// One of the site's nodes with a runner.
private struct Machine {
    var record = RunRecord()
    var list: Rollout?
    var installed: InstalledRollout?

    var target: RunTarget? {
        installed.map { RunTarget(installed: $0, list: list, site: SiteIdentity(name: "shop-1")) }
    }

    mutating func activate(build: Int, window: String? = nil, settings: String? = nil) {
        var content = Builds(app: build).content
        content.settings = settings
        let next = Rollout("till", after: list, content, draft(window: window).delivery, now: 1)
        list = next
        installed = InstalledRollout(activating: next, isNewest: true, after: installed)
    }

    mutating func retryAtHeadOffice() throws {
        let plan = HeadOfficePlan("till", last: list, isOwn: true, record: nil, reported: [], now: 1)
        list = try plan.retry().list
    }

    /// Lets the runner poll once.
    /// - Parameter ending: nil if the power fails during the run.
    /// - Returns: whether the program was started.
    mutating func run(_ ending: RunStatus? = RunStatus(.succeeded), at time: WeekTime? = noon) -> Bool {
        record.noteIdleRunner(target)
        guard let target, record.start(target, at: time) else { return false }
        if let ending { record.finish(ending, of: target.revision.id, target) }
        return true
    }

    func status(at time: WeekTime? = noon) -> RunStatus { record.status(of: target, at: time) }
}

@Suite struct RunRecordTests {
    @Test func theProgramRunsOnceForEachChangeOfContent() {
        let good = RunStatus(.succeeded)
        let bad = RunStatus(.failed)
        // The builds that become active, each with the ending of its run, and the builds that are started.
        let cases: [([(Int, RunStatus?)], [Int])] = [
            ([(1, good), (1, good)], [1]),
            ([(1, bad), (1, good)], [1]),
            ([(1, good), (2, good), (1, good)], [1, 2, 1]),
            ([(1, good), (2, bad), (1, good), (1, good)], [1, 2, 1]),
            ([(1, good), (2, nil), (1, good)], [1, 2, 1]),
            ([(1, good), (2, postponed), (1, good)], [1, 2, 1]),
        ]
        for (steps, expected) in cases {
            var machine = Machine()
            var started: [Int] = []
            for (build, ending) in steps {
                machine.activate(build: build)
                if machine.run(ending) { started.append(build) }
            }
            #expect(started == expected, "\(steps)")
        }
    }

    @Test func neitherSettingsNorABuildThatNeverStartedAreAChange() {
        var machine = Machine()
        machine.activate(build: 1)
        _ = machine.run()
        machine.activate(build: 2)
        machine.activate(build: 1, settings: "[bandwidth]\nrate = \"1MB\"\n")
        let isStarted = machine.run()
        #expect(!isStarted && machine.status().state == .succeeded)
    }

    @Test(arguments: [postponed, nil]) func anUnfinishedRunWaitsForTheNextWindow(ending: RunStatus?) {
        var machine = Machine()
        machine.activate(build: 1, window: "22:00-06:00")
        let starts = [machine.run(), machine.run(at: nil), machine.run(ending, at: night), machine.run()]
        #expect(starts == [false, false, true, false])
        #expect(machine.status().window == "22:00-06:00" && machine.status(at: night).window == nil)
        let isStarted = machine.run(at: night)
        #expect(isStarted && machine.status() == RunStatus(.succeeded))
    }

    @Test func aRollbackAtTheSiteHasNoWindow() throws {
        var machine = Machine()
        for build in 1...2 {
            machine.activate(build: build, window: "22:00-06:00")
            _ = machine.run(at: night)
        }
        let list = try #require(machine.list)
        try machine.installed?.rollBack(from: list, to: nil)
        machine.installed?.noteRollback(from: list, at: 100)
        let isStarted = machine.run()
        #expect(isStarted && machine.record.lastSuccess == 1)
    }

    @Test func aNewMachineIgnoresTheWindowUntilItsFirstResult() throws {
        var machine = Machine()
        machine.activate(build: 1, window: "22:00-06:00")
        machine.installed?.isFirstInstall = true
        var starts = [machine.run(postponed), machine.run(RunStatus(.failed))]
        try machine.retryAtHeadOffice()
        starts += [machine.run(), machine.run(at: night)]
        #expect(starts == [true, true, false, true])
    }

    @Test func aRetryStartsAFailedProgramOnce() throws {
        var machine = Machine()
        machine.activate(build: 1)
        try machine.retryAtHeadOffice()
        var starts = [machine.run(RunStatus(.failed)), machine.run()]
        try machine.retryAtHeadOffice()
        #expect(machine.status().state == .pending)
        starts += [machine.run(RunStatus(.failed)), machine.run()]
        try machine.retryAtHeadOffice()
        starts.append(machine.run())
        try machine.retryAtHeadOffice()
        starts.append(machine.run())
        #expect(starts == [true, false, true, false, true, false])
    }

    @Test func aRolloutThatNoLongerTargetsTheSiteRunsNothing() {
        var machine = Machine()
        machine.activate(build: 1)
        machine.list?.delivery.targets = []
        let isStarted = machine.run()
        #expect(!isStarted)
    }

    @Test func onlyInterruptionsCountTowardTheLimit() {
        var machine = Machine()
        machine.activate(build: 1)
        var starts = (0..<10).map { _ in machine.run(postponed) }
        #expect(machine.status().isPostponed)
        starts += (0..<4).map { _ in machine.run(nil) }
        #expect(starts == Array(repeating: true, count: 13) + [false])
        #expect(machine.status() == RunStatus(.failed, output: "it was interrupted 3 times"))
    }

    @Test func theLastSuccessOutlastsLaterRunsAndARetry() throws {
        var machine = Machine()
        machine.activate(build: 1)
        let first = try #require(machine.target)
        _ = machine.record.start(first, at: noon)
        machine.activate(build: 2)
        machine.record.finish(RunStatus(.succeeded), of: first.revision.id, machine.target)
        _ = machine.run(RunStatus(.failed))
        machine.record.discardResult()
        #expect(machine.record.lastSuccess == 1)
        _ = machine.run()
        #expect(machine.record.lastSuccess == 2)
    }

    @Test func aRecordWithoutContentKeepsItsResult() throws {
        var machine = Machine()
        machine.activate(build: 1)
        let revision = try #require(machine.target?.revision)
        let stored = #"{"revision":\#(revision.id),"starts":1,"status":{"state":"succeeded"}}"#
        machine.record = try JSONCoding.decode(RunRecord.self, from: Array(stored.utf8))
        #expect(machine.status().state == .succeeded)
        machine.record.learnContent(from: [revision])
        machine.activate(build: 1)
        #expect(machine.status().state == .succeeded)
    }
}
