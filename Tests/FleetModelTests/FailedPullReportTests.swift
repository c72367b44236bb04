import Gossip
import Support
import Testing

@testable import FleetModel

@Suite struct FailedPullReportTests {
    @Test func aReportDistinguishesNoPullsFromUnknownOnes() throws {
        let key = try NodeKey.generate()
        var report = NodeReport(name: "node", site: SiteIdentity(name: "shop-a"), interval: .seconds(30))
        func received() throws -> NodeReport {
            try SignedReport(parsing: SignedReport(report, key: key).bytes).report
        }
        for name in ["kiosk", "till"] {
            report.rollouts[name] = NodeReport.Entry(serial: 1, RolloutProgress(.complete))
        }
        report.rollouts["till"]?.progress.clients = 0
        #expect(try received() == report)
        report.health.failedPulls = []
        #expect(try received() == report)
        report.health.failedPulls = [FailedPull(name: "site/till:2", reason: "not found", clients: 3)]
        #expect(try received() == report)
        report.health.failedPulls?[0].reason = "\u{1b}[2J"
        #expect(try received().health.failedPulls?.first?.reason == "?[2J")
    }
}
