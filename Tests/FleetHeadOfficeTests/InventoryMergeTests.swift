import Gossip
import Support
import Testing

@testable import FleetHeadOffice
@testable import FleetModel

struct InventoryMergeTests {
    /// Returns two nodes that have the site `shop` and its node `one`.
    private func pair() throws -> (TestOffice, TestOffice) {
        var office = TestOffice()
        let token = try office.apply(.add, "shop")
        try office.enroll("one", token)
        return (office, office)
    }

    /// Returns the alarms of both nodes.
    private func connect(_ first: inout TestOffice, _ second: inout TestOffice) -> [String] {
        let alarms = first.pull(from: second) + second.pull(from: first) + first.pull(from: second)
        #expect(first.index.inventory == second.index.inventory)
        return alarms
    }

    @Test func differentSettingsMergeWithAWrongClock() throws {
        var (first, second) = try pair()
        second.now = 5
        try first.apply(.set, "shop") {
            $0.timeZone = "Europe/Oslo"
            $0.labels = ["a=1", "a=2"]
            $0.certificateNames = ["a.test"]
        }
        try second.apply(.set, "shop") {
            $0.parent = "https://region.test"
            $0.labels = ["b=1"]
            $0.certificateNames = ["b.test"]
        }
        #expect(connect(&first, &second) == [])
        let settings = try #require(first.site("shop")).settings
        #expect(
            settings.labels == ["a=1", "a=2", "b=1"] && settings.certificateNames == ["a.test", "b.test"])
        #expect(
            settings.timeZone == "Europe/Oslo" && settings.parent?.hasPrefix("https://region.test") == true)
    }

    @Test func anAddressDoesNotRevertACredentialOrLeaveTombstones() throws {
        var (first, second) = try pair()
        let id = try #require(first.index.inventory.members.keys.first)
        func edit(_ office: inout TestOffice, _ change: (inout Inventory.Member) -> Void) {
            var records = Inventory()
            records.members[id] = office.index.inventory.members[id]?.updated(now: office.now, change)
            office.save(records)
        }
        edit(&first) { $0.credential = "new" }
        for host in 1...5 { edit(&second) { $0.node.address = "10.0.0.\(host):4891" } }
        #expect(connect(&first, &second) == [])
        #expect(first.index.members(.credential("new")).map(\.node.address) == ["10.0.0.5:4891"])
        #expect(first.index.inventory.fields?.count == 2)
    }

    @Test func valuesBeyondALimitAreReported() throws {
        var (first, second) = try pair()
        try first.apply(.set, "shop") { $0.labels = (10..<26).map { "a\($0)=x" } }
        try second.apply(.set, "shop") { $0.labels = ["z=1"] }
        #expect(connect(&first, &second).first?.contains("site.label.z exceeds") == true)
        #expect(first.site("shop")?.settings.labels.count == SiteIdentity.labelLimit)
    }

    @Test(arguments: [false, true])
    func aSiteWithMembersWinsOverAnOlderEmptyOne(isImaged: Bool) throws {
        var (first, second) = try pair()
        let unused = try first.apply(.add, "kiosk")
        second.now += 100
        let token = try second.apply(isImaged ? .imaging : .add, "kiosk")
        try second.enroll("kiosk", token)
        #expect(connect(&first, &second).first?.contains("without nodes are lost") == true)
        #expect(first.nodes["kiosk"] == ["kiosk"])
        try first.expectRefusal("added twice", "late", unused)
        let secret = first.site("kiosk")?.secret
        try first.apply(.replace, "kiosk")
        #expect(connect(&first, &second) == [] && second.site("kiosk")?.secret == secret)
    }

    @Test func aTokenThatBothSidesWereGivenLeadsToTheSiteThatHasWon() throws {
        var (first, second) = try pair()
        let secret = String(repeating: "s", count: 40)
        second.now += 100
        try first.apply(.add, "kiosk") { $0.tokenSecret = secret }
        try second.apply(.add, "kiosk") { $0.tokenSecret = secret }
        #expect(!connect(&first, &second).isEmpty)
        try second.enroll("late", secret)
    }

    @Test func lockedOutNodesAreNamedAndCanJoinAgain() throws {
        var (first, second) = try pair()
        second.now += 100
        let tokens = (try first.apply(.add, "kiosk"), try second.apply(.add, "kiosk"))
        try first.enroll("early", tokens.0)
        try second.enroll("late", tokens.1)
        #expect(connect(&first, &second).map { $0.contains("locked out: late;") } == [true, true])
        let token = try second.apply(.token, "kiosk")
        try second.enroll("late", token)
        #expect(connect(&first, &second) == [] && first.nodes["kiosk"] == ["early", "late"])
    }

    @Test func aJoinWithATokenThatTheOtherSideHasRevokedIsReported() throws {
        var (first, second) = try pair()
        let token = try first.apply(.token, "shop")
        #expect(connect(&first, &second) == [])
        try first.apply(.replace, "shop")
        try second.enroll("thief", token)
        #expect(connect(&first, &second).map { $0.hasPrefix("thief has joined") } == [true])
    }

    @Test func theReleasedFieldsAreMerged() throws {
        let tests = "/" + #filePath.split(separator: "/").dropLast(2).joined(separator: "/")
        func read(_ name: String) throws -> Inventory {
            try Inventory(
                parsing: try #require(try StateFile("\(tests)/Data/releases/inventory-fields/\(name)").read())
            )
        }
        let merge = InventoryMerge(try read("second.jsonl"), into: InventoryIndex(try read("first.jsonl")))
        let site = try #require(merge.index.directory.sites["shop"])
        #expect(site.labels == ["region=north", "ring=late"] && site.timeZone == "Europe/Paris")
        #expect(merge.alarms.map { $0.text.contains("Europe/Oslo") } == [true])
    }
}
