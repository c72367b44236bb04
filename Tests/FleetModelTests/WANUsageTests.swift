import Gossip
import StatusModel
import Testing

@testable import FleetModel

@Suite struct WANUsageTests {
    private static func node(served: Int64, link: Int64?, uptime: Int = 60) -> NodeReport.Health {
        var health = NodeReport.Health()
        health.servedBytes = served
        health.wanBytes = 800
        health.deltaSavedBytes = 1 << 20
        health.linkBytes = link
        health.uptimeSeconds = link == nil ? nil : uptime
        return health
    }

    @Test(
        arguments: [
            ([node(served: 9000, link: 1000)], "1000 in 60", 8000),
            ([node(served: 900, link: 85_000)], "85000 in 60", 0),
            ([node(served: 9000, link: 0), node(served: 0, link: 7000, uptime: 90)], "7000 in 90", 2000),
            ([node(served: 9000, link: nil)], "at least 800", nil),
            ([node(served: 9000, link: 1000), node(served: 0, link: nil)], "at least 1800", nil),
            ([NodeReport.Health()], nil, nil),
        ] as [([NodeReport.Health], String?, Int64?)])
    func savingsAreNetOfAllTraffic(nodes: [NodeReport.Health], text: String?, saved: Int64?) {
        let usage = WANUsage(nodes)
        #expect(usage?.text(size: { "\($0)" }, time: { "\($0)" }) == text)
        #expect(usage?.savedBytes == saved)
    }

    @Test func contentForOtherZonesCountsOnce() {
        var sender = Self.node(served: 0, link: 5000 + 20_000)
        sender.bytesToOtherZones = 20_000
        let receiver = Self.node(served: 60_000, link: 20_000)
        #expect(WANUsage([sender])?.savedBytes == 15_000)
        #expect(WANUsage([sender])?.linkBytes == 25_000)
        #expect(WANUsage([receiver])?.savedBytes == 40_000)
        let fleet = WANUsage(ofFleet: [sender, receiver])
        #expect(fleet?.servedBytes == 60_000)
        #expect(fleet?.savedBytes == 35_000)
    }

    @Test func contentCountsOnlyAsFarAsItWasWritten() {
        #expect(WANUsage(linkBytes: 100, toClients: 0, toOtherZones: 9000).savedBytes == 100)
    }

    @Test(arguments: [nil, 20_000] as [Int64?])
    func aReportHasTheContentForOtherZones(bytes: Int64?) throws {
        var report = NodeReport(name: "node", site: SiteIdentity(name: "shop-a"), interval: .seconds(30))
        report.sections = ReportSections()
        report.health.bytesToOtherZones = bytes
        let signed = SignedReport(report, key: try NodeKey.generate())
        #expect(try SignedReport(parsing: signed.bytes).report == report)
    }

    @Test(arguments: [nil, 85_000] as [Int64?])
    func aReportHasTheTrafficAndItsPeriod(link: Int64?) throws {
        var report = NodeReport(name: "node", site: SiteIdentity(name: "shop-a"), interval: .seconds(30))
        report.health = Self.node(served: 900, link: link)
        let signed = SignedReport(report, key: try NodeKey.generate())
        #expect(try SignedReport(parsing: signed.bytes).report == report)
    }
}
