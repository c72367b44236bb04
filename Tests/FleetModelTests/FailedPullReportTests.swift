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

    private static func outsideScope(_ pattern: String) -> FailedPull {
        FailedPull(name: "app:1", reason: "", clients: 1, code: "pull_outside_scope", pattern: pattern)
    }

    @Test func aReportCarriesTheCodesAndWholePatterns() throws {
        var report = NodeReport(name: "node", site: SiteIdentity(name: "shop-a"), interval: .seconds(30))
        report.sections = ReportSections()
        let long = Self.outsideScope("oci/site/" + String(repeating: "a", count: 271))
        for (pull, isKept) in [(long, true), (Self.outsideScope((long.pattern ?? "") + "a"), false)] {
            report.health.failedPulls = [pull, pull, pull]
            let bytes = SignedReport(report, key: try NodeKey.generate()).bytes
            let received = try #require(try SignedReport(parsing: bytes).report.health.failedPulls)
            #expect(received.map(\.code) == Array(repeating: "pull_outside_scope", count: 3))
            #expect(received.allSatisfy { $0.pattern == (isKept ? pull.pattern : nil) })
        }
    }

    @Test(arguments: [
        ("oci/site/tools", "oci/site/tools"), ("go/corp.example/lib", "go/corp.example/lib"),
        ("oci/site", "PATTERN"), ("oci/site/*", "PATTERN"), ("*", "PATTERN"), ("oci/re:.+/a", "PATTERN"),
        ("oci/site/a; reboot", "PATTERN"), ("oci/site/", "PATTERN"),
    ])
    func aCommandHasOnlyAPlainName(pattern: String, shown: String) {
        let worded = Self.outsideScope(pattern).worded(for: .init(site: "shop-a", node: "a"))
        #expect(worded.summary.hasSuffix("edgenode site set shop-a --allow \(shown)"))
    }

    @Test func anUnknownCodeAndAnEarlierReleaseGetNoRemedy() {
        let later = FailedPull(name: "app:1", reason: "too new", clients: 1, code: "restart_pending")
        #expect(later.worded(for: nil) == later)
        let cause = String(repeating: "a", count: 140)
        let earlier = FailedPull(name: "app:1", reason: cause + "; run: edgenode rm -", clients: 1)
        #expect(earlier.worded(for: nil).explanation == cause)
    }

    @Test(arguments: [
        ("short; run a", 12, "short; run a"),
        ("a long cause of a failure; run a b", 24, "a long cause...; run a b"),
        ("cause; run a long command with options", 24, "cause"),
        ("cause. Run a long command with options; or b", 24, "cause; or b"),
        ("\u{e4}\u{e4}\u{e4}\u{e4}", 6, "\u{e4}..."), ("cause", 0, ""),
    ])
    func shorteningKeepsACommandWholeOrNotAtAll(message: String, limit: Int, expected: String) {
        #expect(message.shortened(toBytes: limit) == expected)
    }
}
