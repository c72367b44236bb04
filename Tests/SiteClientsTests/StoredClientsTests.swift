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
        let claims = ClientTable(stored, at: till.lastSeen).stored.platforms
        #expect(
            claims?.choose(besides: nil, for: "till") { _ in true }.chosen == ["linux/amd64", "linux/arm64"])
        #expect(stored.failures.summary(at: till.lastSeen + 60).map(\.name) == ["site/till:typo"])
    }

    @Test func readsTheClaimsOfPlatforms() throws {
        let stored = try #require(
            try StateFile(Self.directory + "/../platform-claims/clients.json").read(ClientTable.Stored.self))
        let claims = try #require(stored.platforms)
        #expect(
            claims.choose(besides: nil, for: "till") { _ in true }.chosen == ["linux/s390x", "linux/arm64"])
        #expect(claims.choose(besides: nil, for: "till") { _ in false }.chosen == ["linux/arm64"])
        #expect(stored.clients["198.51.100.7"]?.logins == ["till"])
    }

    @Test func readsTheCodesOfFailures() throws {
        let stored = try #require(
            try StateFile(Self.directory + "/../pull-causes/clients.json").read(ClientTable.Stored.self))
        let till = try #require(stored.clients["10.9.0.7"])
        #expect(till.setupFailure?.code == "restart_pending")
        let pull = try #require(stored.failures.summary(at: till.lastSeen + 60).first)
        #expect(pull.code == "pull_outside_scope" && pull.pattern == "oci/site/payroll")
    }

    @Test func readsAReportWithTheCausesOfFailedPulls() throws {
        let bytes = try #require(try StateFile(Self.directory + "/../pull-causes/reports").read())
        let report = try #require(try FleetTable(parsing: bytes).rows.values.first).signed.report
        let pull = try #require(report.health.failedPulls?.first)
        #expect(pull.code == "pull_outside_scope" && pull.pattern == "oci/site/payroll")
    }

    @Test func readsAReportWithPulls() throws {
        let bytes = try #require(try StateFile(Self.directory + "/reports").read())
        let report = try #require(try FleetTable(parsing: bytes).rows.values.first).signed.report
        #expect(report.rollouts["till"]?.progress.clients == 1)
        #expect(report.health.failedPulls?.map(\.name) == ["site/till:typo"])
    }
}
