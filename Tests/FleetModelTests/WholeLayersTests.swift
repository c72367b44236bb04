import Gossip
import Problems
import Support
import Testing

@testable import FleetModel

@Suite struct WholeLayersTests {
    @Test(
        arguments: [
            ("no_space", [], true), ("busy", [], false), ("busy", ["failed"], false),
            ("busy", ["busy"], true),
            ("unknown_encoder", ["unknown_encoder"], true), ("unrelated", ["unrelated"], false),
            ("disabled", ["disabled"], false),
        ] as [(String, [String], Bool)])
    func aFaultIsLastingOnceItRepeats(reason: String, earlier: [String], isLasting: Bool) {
        let groups = WholeLayers.grouping([reason, reason], after: earlier)
        #expect(groups == [WholeLayers(reason: reason, layers: 2, lasting: isLasting)])
        #expect((groups.first?.problem(in: "till") != nil) == isLasting)
    }

    @Test func eachLastingReasonHasItsOwnProblem() {
        let reasons = ["base_unavailable", "busy", "failed", "no_memory", "no_space", "unknown_encoder"]
        var progress = RolloutProgress(.complete)
        progress.wholeLayers = WholeLayers.grouping(reasons, after: reasons)
        let texts = progress.otherProblems(of: "till").map(\.text)
        #expect(texts == reasons.map { "rollout till gets whole layers instead of deltas (\($0))" })
    }

    @Test func aReportHasTheReasonsOfEachRollout() throws {
        var report = NodeReport(name: "node", site: SiteIdentity(name: "shop-a"), interval: .seconds(30))
        var progress = RolloutProgress(.complete)
        report.rollouts["kiosk"] = NodeReport.Entry(serial: 1, progress)
        progress.wholeLayers = WholeLayers.grouping(["no_space", "a_future_reason"], after: [])
        report.rollouts["till"] = NodeReport.Entry(serial: 2, progress)
        let key = try NodeKey.generate()
        #expect(try SignedReport(parsing: SignedReport(report, key: key).bytes).report == report)

        report.rollouts["till"]?.progress.wholeLayers = WholeLayers.grouping(["a\"} 1"], after: [])
        #expect(throws: WireError.self) { try SignedReport(parsing: SignedReport(report, key: key).bytes) }
    }
}
