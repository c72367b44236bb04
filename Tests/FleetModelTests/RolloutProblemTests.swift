import Gossip
import Problems
import Testing

@testable import FleetModel

@Suite struct RolloutProblemTests {
    @Test(arguments: [
        (RolloutProgress.State.complete, ["rollout_failed"]), (.waiting, ["rollout_run_failed"]),
    ])
    func aFailedProgramIsOneProblem(state: RolloutProgress.State, codes: [String]) {
        var installed = RolloutProgress(state)
        installed.activeRevision = 1
        let progress = installed.adding(RunStatus(.failed, exitStatus: 3), isCandidate: false)
        let problems = progress.otherProblems(of: "till") + [progress.failure(of: "till")].compactMap(\.self)
        #expect(problems.map(\.code) == codes)
        #expect(problems.allSatisfy { $0.text.hasSuffix("the program exited with status 3") })
    }

    @Test func aReportKeepsTheRemedyOfALongDetail() throws {
        let remedy = "; build one, or set fleet.platforms"
        let detail = "site/" + String(repeating: "a", count: 500) + " has no image for linux/arm64" + remedy
        var report = NodeReport(name: "node", site: SiteIdentity(name: "shop-a"), interval: .seconds(30))
        report.rollouts["till"] = NodeReport.Entry(serial: 1, RolloutProgress(.failed, detail))
        let received = try SignedReport(parsing: SignedReport(report, key: try NodeKey.generate()).bytes)
            .report
        let shortened = try #require(received.rollouts["till"]?.progress.detail)
        #expect(shortened.hasPrefix("site/aaa") && shortened.hasSuffix(remedy))
    }
}
