import FleetModel
import NodeTrust
import Support
import Testing

@testable import FleetHeadOffice

@Suite("The settings of sites")
struct SettingsEditTests {
    private var office = TestOffice()
    private let shop: SettingsScope

    init() throws {
        let token = try office.apply(.add, "shop") { $0.labels = ["a=1", "b=1"] }
        try office.enroll("one", token)
        shop = .site(id: try #require(office.index.directory.sites["shop"]).id)
    }

    @Test mutating func warnsAboutValuesThatReplaceEachOther() throws {
        try office.configure(.all, set: ["log.level=info"])
        #expect(try office.configure(.label("a=1"), set: ["log.level=debug"]).warnings == [])
        #expect(
            try office.configure(.label("b=1"), set: ["log.level=error"]).warnings == [
                "log.level replaces the value of label a=1, which is earlier in alphabetical order: shop"
            ])
        #expect(
            try office.configure(.all, set: ["log.level=debug"]).warnings == [
                "log.level has no effect where label b=1 takes precedence: shop"
            ])
        #expect(try office.configure(.label("c=1"), set: ["log.level=debug"]).warnings.count == 1)
        let restart = try office.configure(.all, set: ["store.memory=64MiB"]).warnings
        #expect(restart.first?.contains("restart one after another to apply store.memory") == true)
    }

    @Test mutating func rulesAddUp() throws {
        try office.configure(shop, set: ["policy=[{tag='a', action='allow'}]"])
        #expect(try office.configure(.all, set: ["policy=[{tag='b', action='allow'}]"]).warnings == [])
        let values = try office.settings().values
        #expect(values.map(\.origin) == ["site", "all sites"])
        #expect(values.allSatisfy { $0.replacedBy == nil })
    }

    @Test mutating func refusesInvalidChanges() throws {
        try office.configure(shop, set: ["store.capacity=1GiB"])
        let long = "policy=[{action='deny', reason='\(String(repeating: "x", count: 32 << 10))'}]"
        let cases: [(reason: String, set: [String], unset: [String])] = [
            ("label a=1: store.capacity", ["store.capacity=much"], []),
            ("named twice", ["line.rate=0", "bandwidth.rate=1 Mbit/s"], []),
            ("named twice", ["log.level=debug"], ["log.level"]),
            ("did you mean", [], ["log.levl"]),
            ("the limit is 32768", [long], []),
        ]
        for (reason, set, unset) in cases {
            var message = "accepted"
            do { try office.configure(.label("a=1"), set: set, unset: unset) } catch { message = "\(error)" }
            #expect(message.contains(reason), "\(message)")
        }
    }

    @Test mutating func keysMergeIndependently() throws {
        var other = office
        try office.configure(.all, set: ["log.level=debug"])
        try other.configure(.all, set: ["store.capacity=1GiB"])
        #expect(office.pull(from: other) == [])
        #expect(office.index.settings(of: .all).keys.sorted() == ["log.level", "store.capacity"])
    }

    @Test mutating func storedErrorsCanBeFixedOneByOne() throws {
        office.save(office.index.setting(["log.level": "1", "later.key": "1"], of: .all, now: office.now))
        office.save(office.index.setting(["store.capacity": "true"], of: shop, now: office.now))
        let reply = try office.configure(shop, unset: ["store.capacity"])
        #expect(reply.warnings.contains { $0.contains("remain invalid") })
        #expect(throws: CommandFailure.self) { try office.configure(shop, set: ["store.memory=much"]) }
        try office.configure(.all, unset: ["later.key"])
        #expect(try office.configure(.all, unset: ["log.level"]).warnings == [])
    }

    @Test mutating func errorsOfOneScopeDoNotBlockTheRepairOfAnother() throws {
        office.save(office.index.setting(["log.level": "1"], of: .all, now: office.now))
        office.save(office.index.setting(["store.capacity": "true"], of: shop, now: office.now))
        #expect(try office.configure(.all, unset: ["log.level"]).warnings.count == 1)
    }

    @Test mutating func showsTheStateOfEachNode() throws {
        try office.configure(.all, set: ["log.level=debug"])
        let digest = SettingsLayer.digest(of: office.index.settingsLayers(ofSite: nil, labels: []))
        var report = NodeReport(name: "one", site: SiteIdentity(name: "shop"), interval: .seconds(1))
        #expect(try office.settings().nodes.map(\.state) == [.unknown])
        #expect(try office.settings(report).nodes.map(\.state) == [.unsupported])
        report.sections = ReportSections()
        #expect(try office.settings(report).nodes.map(\.state) == [.unknown])
        let cases: [(SettingsReport.State, UInt64, SiteSettings.Node.State)] = [
            (.applied, digest, .applied), (.applied, 0, .pending), (.onTrial, digest, .pending),
            (.reverted, digest, .reverted), (.reverted, 0, .pending), (.invalid, digest, .invalid),
            (.refused, 0, .refused),
        ]
        for (state, digest, expected) in cases {
            report.settings = SettingsReport(state: state, digest: digest)
            #expect(try office.settings(report).nodes.map(\.state) == [expected])
        }
    }
}

extension TestOffice {
    @discardableResult
    fileprivate mutating func configure(_ scope: SettingsScope, set: [String] = [], unset: [String] = [])
        throws -> SettingsListing
    {
        var change = SettingsChange()
        change.set = set
        change.unset = unset
        let edit = try SettingsEdit(change, of: scope, in: index, checker: SettingsChecker(), now: now)
        save(edit.records)
        return edit.reply
    }

    /// Returns the settings of the site `shop`, whose nodes have all sent `report`.
    fileprivate func settings(_ report: NodeReport? = nil) throws -> SiteSettings {
        let site = try #require(index.directory.sites["shop"])
        var reports: [String: NodeReport] = [:]
        for node in site.nodes { reports[node.key] = report }
        return SiteSettings(of: site, in: index, reports: reports)
    }
}
