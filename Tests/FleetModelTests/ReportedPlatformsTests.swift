import Gossip
import Testing

@testable import FleetModel

@Suite struct ReportedPlatformsTests {
    private var report: NodeReport {
        var report = NodeReport(name: "node", site: SiteIdentity(name: "shop-a"), interval: .seconds(30))
        report.sections = ReportSections()
        return report
    }

    @Test func aReportCarriesThePlatforms() throws {
        var report = report
        #expect(report.platforms == nil)
        let platforms = ["linux/amd64", "linux/arm/v7", "linux/future64", "windows/amd64"]
        report.platforms = platforms
        let signed = SignedReport(report, key: try NodeKey.generate())
        #expect(try SignedReport(parsing: signed.bytes).report.platforms == platforms)
    }

    @Test func malformedAndSurplusNamesAreIgnored() {
        var report = report
        let names = ["", "linux/<b>", "linux", "linux/" + String(repeating: "a", count: 40), "arm64"]
        report.sections?[ReportSections.Tag(20)] = Array(names.joined(separator: ",").utf8)
        #expect(report.platforms == ["linux/arm64"])
        report.sections?[ReportSections.Tag(20)] = Array(String(repeating: "arm,", count: 100).utf8)
        #expect(report.platforms?.count == 8)
    }
}
