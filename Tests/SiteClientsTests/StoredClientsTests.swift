import FleetModel
import Support
import Testing

@testable import SiteClients

struct StoredClientsTests {
    private static let directory =
        "/" + #filePath.split(separator: "/").dropLast(2).joined(separator: "/")
        + "/Data/releases/site-clients"

    @Test func readsTheRecordsOfASite() throws {
        let stored = try #require(
            try StateFile(Self.directory + "/clients.json").read(ClientTable.Stored.self))
        let till = try #require(stored.clients["10.9.0.7"])
        #expect(till.name == "till-1" && till.refreshes && till.nodes == ["10.9.0.2"])
        #expect(till.setupFailure?.reason == "disk full")
        #expect(till.pulled == stored.observed && till.pulled.count == 1)
        #expect(till.platforms.current(at: till.lastSeen) == ["linux/amd64", "linux/arm64"])
        #expect(stored.failures.summary(at: till.lastSeen + 60).map(\.name) == ["site/till:typo"])
    }

    @Test func readsAReportWithPulls() throws {
        let bytes = try #require(try StateFile(Self.directory + "/reports").read())
        let report = try #require(try FleetTable(parsing: bytes).rows.values.first).signed.report
        #expect(report.rollouts["till"]?.progress.clients == 1)
        #expect(report.health.failedPulls?.map(\.name) == ["site/till:typo"])
    }
}
