import FleetConfig
import NodeTrust
import Testing

@testable import NodeConfig

@Suite("The sections that hosting and the fleet add")
struct AddedSectionTests {
    private func parse(
        _ text: String, sections: SectionList = SectionList([]), enrollment: SiteEnrollment? = nil
    ) throws(ConfigurationError) -> NodeConfiguration.Parsed {
        try NodeConfiguration.parse(
            text, environment: ["HOME": "/h"], sections: sections, enrollment: { _ in enrollment })
    }

    @Test(arguments: [
        ("fleet.site = \"shop\"", "fleet", "unknown section"),
        ("bucket.region = \"eu-west-1\"", "bucket", "unknown section"),
        ("registry.hosted = [{name = \"site\"}]", "registry.hosted", "needs hosting"),
        ("go.hosted = [{modules = [\"corp.test\"]}]", "go.hosted", "needs hosting"),
        ("registry.upstream = [{name = \"a.test\", push = []}]", "registry.upstream.push", "needs hosting"),
    ])
    func theCacheAloneRefusesTheirSettings(text: String, key: String, reason: String) throws {
        let error = try #require(throws: ConfigurationError.self) { try parse(text) }
        #expect(error.issues.map(\.key) == [key])
        #expect(error.issues.allSatisfy { $0.message.hasPrefix(reason) })
        _ = try parse(text, sections: .ofSite)
    }

    @Test func anEnrollmentAppliesWithoutTheFleet() throws {
        let configuration = try parse("", enrollment: .shop).configuration
        #expect(configuration.upstream.parents.map(\.origin.host) == ["hq.test"])
        #expect(configuration.cluster.members.count == 2)
        #expect(configuration.provided.siteName == "shop")
    }

    @Test func distributedSettingsApplyOnlyWithTheFleet() throws {
        let layers = DistributedLayers(profile: [
            SettingsLayer(origin: "site", values: ["log.level": "\"debug\""])
        ])
        #expect(try parse("").configuration.applying(layers).log.level != .debug)
        #expect(try parse("", sections: .ofSite).configuration.applying(layers).log.level == .debug)
    }

    @Test func sectionsAreReadAtTheirPositions() throws {
        let tables = try parse("", sections: .ofSite).names.map(\.name).filter { !$0.contains(".") }
        let expected = """
            node tls limits store upstream bandwidth warm keep fleet sumdb go registry bucket aws cluster access \
            vulndb policy webhook import log audit metrics
            """
        #expect(tables.joined(separator: " ") == expected)
    }

    @Test func aReloadReportsThemAtTheirPositions() throws {
        let text = """
            log.level = "debug"
            import.trusted_keys = ["\(TestKeys.peer)"]
            fleet.site = "shop"
            bucket.region = "eu-west-1"
            """
        let running = try parse("", sections: .ofSite).configuration
        let read = try parse(text, sections: .ofSite).configuration
        let (next, report) = read.reloaded(from: running)
        #expect(report.taken.prefix(2) == ["fleet", "import"] && report.taken.count == 3)
        #expect(report.needRestart == ["bucket.region"])
        #expect(next.fleet.site == "shop" && next != read)
    }
}
