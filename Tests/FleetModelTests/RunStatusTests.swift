import Gossip
import Support
import Testing

@testable import FleetModel

@Suite struct RunStatusTests {
    private static let crash = RunStatus(.failed, exitStatus: 3, output: "starting\n  no database \n")

    private static var closed: RunStatus {
        var run = RunStatus(.pending)
        run.window = "Mon-Fri 22:00-06:00"
        return run
    }

    private static func progress(_ run: RunStatus?, revision: Int = 1, isCandidate: Bool = false)
        -> RolloutProgress
    {
        var progress = RolloutProgress(.complete)
        progress.activeRevision = revision
        return run.map { progress.adding($0, isCandidate: isCandidate) } ?? progress
    }

    private static func report(_ progress: RolloutProgress?, serial: UInt64 = 1000) -> NodeReport {
        var report = NodeReport(name: "node", site: SiteIdentity(name: "shop-a"), interval: .seconds(30))
        report.rollouts["till"] = progress.map { NodeReport.Entry(serial: serial, $0) }
        return report
    }

    /// Returns the progress of a site that has a complete node without a runner, and a second node.
    private func site(with second: NodeReport, isOnline: Bool, isCanary: Bool, retry: UInt64? = nil) throws
        -> RolloutProgress
    {
        var delivery = Rollout.Delivery()
        delivery.targets = [SiteSelector(rawValue: "shop-*")]
        delivery.canaries = isCanary ? delivery.targets : []
        var rollout = Rollout("till", after: nil, Rollout.Content(), delivery, now: 1000)
        rollout.serial = retry ?? rollout.serial
        rollout.retry = retry
        var table = FleetTable()
        let first = SignedReport(Self.report(Self.progress(nil)), key: try NodeKey.generate())
        let key = try NodeKey.generate()
        _ = table.record(first, now: 0)
        _ = table.record(try SignedReport(parsing: SignedReport(second, key: key).bytes), now: 0)
        table.markSeen(first.node, at: 500_000)
        if isOnline { table.markSeen(key.id, at: 500_000) }
        return try #require(
            table.status(of: [rollout], expecting: [], now: 500_000).sites.first?.rollouts["till"])
    }

    @Test func aCanaryIsCompleteOnlyIfEveryRunnerIsOnlineAndHasSucceeded() throws {
        let cases: [(RunStatus, isOnline: Bool, RolloutProgress.State)] = [
            (RunStatus(.succeeded), true, .complete), (RunStatus(.running), true, .waiting),
            (RunStatus(.pending), true, .waiting), (Self.crash, true, .failed),
            (RunStatus(.succeeded), false, .pending), (RunStatus(.running), false, .pending),
            (Self.crash, false, .failed), (Self.closed, true, .waiting),
        ]
        for (run, isOnline, state) in cases {
            let report = Self.report(Self.progress(run, isCandidate: true))
            let found = try site(with: report, isOnline: isOnline, isCanary: true)
            #expect(found.state == state && found.run == run, "\(run), online: \(isOnline)")
        }
    }

    @Test func anOfflineRunnerThatHasNotSeenTheRevisionIsPending() throws {
        var idle = Self.report(nil)
        idle.idleRunners = ["till"]
        for report in [idle, Self.report(Self.progress(RunStatus(.succeeded)), serial: 999)] {
            #expect(try site(with: report, isOnline: false, isCanary: true).state == .pending)
            let found = try site(with: report, isOnline: false, isCanary: false)
            #expect(found.state == .complete && found.run?.state == .pending)
        }
    }

    @Test func aFailureCountsAgainOnceTheNodeHasTheRetry() throws {
        let cases: [(serial: UInt64, RolloutProgress.State, RunStatus.State)] = [
            (1000, .pending, .pending), (1001, .failed, .failed),
        ]
        for (serial, state, run) in cases {
            let report = Self.report(Self.progress(Self.crash), serial: serial)
            let found = try site(with: report, isOnline: true, isCanary: true, retry: 1001)
            #expect(found.state == state && found.run?.state == run)
        }
    }

    @Test func theOutputIsHiddenWithOtherMessages() {
        let failed = Self.progress(Self.crash)
        #expect(failed.detail == "the program exited with status 3: no database")
        let hidden = failed.hidingFailure(behind: "hidden")
        #expect(
            hidden.detail == "hidden" && hidden.run == RunStatus(.failed, exitStatus: 3, output: "hidden"))
    }

    @Test func aShortenedReportKeepsEveryState() throws {
        var report = Self.report(nil)
        let run = RunStatus(.failed, exitStatus: 1, output: String(repeating: "é", count: 200))
        for number in 0..<Rollout.countLimit {
            report.rollouts["rollout-\(number)"] = NodeReport.Entry(serial: 1, Self.progress(run))
        }
        let signed = SignedReport(report, key: try NodeKey.generate())
        #expect(signed.bytes.count <= SignedReport.byteLimit)
        let entries = try SignedReport(parsing: signed.bytes).report.rollouts.values
        #expect(entries.count { $0.progress.run?.state == .failed } == Rollout.countLimit)
    }

    @Test func aSiteThatHasRolledBackWaitsForTheRunOfTheRestoredRevision() throws {
        let cases: [(RunStatus, Bool, String)] = [
            (RunStatus(.succeeded), true, "reached"), (RunStatus(.running), true, "waiting"),
            (Self.crash, true, "has failed at a"), (RunStatus(.succeeded), false, "waiting"),
        ]
        for (run, needsRun, expected) in cases {
            var progress = RolloutProgress(.rolledBack)
            progress.activeRevision = 1
            progress.run = run
            let goal = try RolloutGoal(atLeast: "100%", needsRun: needsRun)
            let own = "\(goal.verdict(at: "a", on: progress))"
            #expect(own.firstRange(of: expected) != nil, "\(run): \(own)")
            // The head office still waits for its own revision.
            #expect(goal.verdict(on: ["a": progress], revision: 2, canaries: []) == .waiting)
        }
    }

    @Test func waitingEndsWhenTheGoalIsReachedOrOutOfReach() throws {
        let good = Self.progress(RunStatus(.succeeded))
        let running = Self.progress(RunStatus(.running))
        let bad = Self.progress(Self.crash)
        let plain = Self.progress(nil)
        let cases: [(String, needsRun: Bool, RolloutProgress, canaries: [String], String)] = [
            ("100%", false, running, [], "reached"), ("100%", true, running, [], "waiting"),
            ("100%", true, good, [], "reached"), ("100%", false, plain, [], "reached"),
            ("100%", true, plain, [], "no runner is known at b"), ("50%", true, plain, [], "reached"),
            ("100%", false, bad, [], "has failed at b"), ("1", false, bad, [], "reached"),
            ("1", false, bad, ["b"], "stopped at the canary b"), ("3", false, good, [], "waiting"),
            ("100%", true, RolloutProgress(.failed, "no space"), ["b"], "waiting"),
            ("100%", true, Self.progress(Self.crash, revision: 7), ["b"], "waiting"),
        ]
        for (atLeast, needsRun, second, canaries, expected) in cases {
            let verdict = try RolloutGoal(atLeast: atLeast, needsRun: needsRun)
                .verdict(on: ["a": good, "b": second], revision: 1, canaries: canaries)
            #expect("\(verdict)".firstRange(of: expected) != nil, "\(atLeast) \(second): \(verdict)")
        }
    }
}
