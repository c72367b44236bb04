import FleetModel
import NodeTrust
import Testing

@testable import FleetHeadOffice

@Suite("Which nodes the head office enrolls")
struct JoinRulesTests {
    @Test func refusesMalformedRequests() throws {
        var office = TestOffice()
        let token = try office.apply(.add, "shop")
        let cases: [(reason: String, adjust: (inout JoinRequest) -> Void)] = [
            ("not signed", { $0.credentialHash = SiteToken.hash(of: "other") }),
            ("not signed", { $0.key = "typo" }),
            ("invalid node name", { $0.name = "a\nb" }),
            ("invalid node address", { $0.address = "\"]\n:1" }),
            ("invalid node address", { $0.address = "10.0.0.1:0" }),
        ]
        for (reason, adjust) in cases { try office.expectRefusal(reason, "one", token, adjust) }
        try office.expectRefusal("not known", "one", "another token")
        #expect(office.nodes == ["shop": []])
    }

    @Test func aTokenExpiresExceptForARepeatedRequest() throws {
        var office = TestOffice()
        let token = try office.apply(.add, "shop") { $0.validSeconds = 60 }
        office.now += 59
        try office.enroll("one", token)
        let before = office.index.inventory
        office.now += 1
        try office.expectRefusal("has expired", "two", token)
        try office.enroll("one", token)
        #expect(office.index.inventory == before)
    }

    @Test func aSingleUseTokenEnrollsOneKey() throws {
        var office = TestOffice()
        let token = try office.apply(.add, "shop") { $0.singleUse = true }
        try office.enroll("one", token)
        try office.expectRefusal("already been used", "two", token)
        try office.enroll("one", token)
        #expect(office.nodes == ["shop": ["one"]])
    }

    @Test func aKeyBelongsToOneSite() throws {
        var office = TestOffice()
        let first = try office.apply(.add, "a")
        let second = try office.apply(.add, "b")
        try office.enroll("one", first)
        try office.expectRefusal("enrolled in the site a", "one", second)
        try office.apply(.replace, "a") { $0.node = "one" }
        try office.enroll("one", second)
        #expect(office.nodes == ["a": [], "b": ["one"]])
    }

    @Test func limitsTheNodesOfASite() throws {
        var office = TestOffice()
        let token = try office.apply(.add, "shop")
        for number in 1...InventoryIndex.nodesPerSiteLimit { try office.enroll("node-\(number)", token) }
        try office.expectRefusal("already has 64 nodes", "another", token)
        let next = try office.apply(.token, "shop")
        try office.enroll("node-1", next)
    }

    @Test(arguments: [
        ("shop-added", "edgenode site replace shop-added"), ("shop-1", "edgenode site replace shop-1"),
        ("shop-removed", "edgenode site add shop-removed"),
        ("shop-manual", "edgenode site adopt shop-manual"),
        ("depot", "named shop-*"),
    ])
    func anImagingTokenOnlyCreatesSites(site: String, reason: String) throws {
        var office = TestOffice()
        let token = try office.apply(.imaging, "shop-*") { $0.labels = ["format=kiosk"] }
        try office.apply(.add, "shop-added")
        try office.enroll("shop-1", token)
        try office.enroll("shop-removed", token)
        try office.apply(.remove, "shop-removed")
        try office.expectRefusal(reason, "other", token) { $0.site = site }
        try office.expectRefusal("no longer valid", "shop-removed", token) { $0.site = "shop-2" }
        #expect(office.nodes == ["shop-1": ["shop-1"], "shop-added": []])
        #expect(office.site("shop-1")?.settings.labels == ["format=kiosk"])
    }

    @Test func aCopiedKeyDoesNotTakeOverAnImagedSite() throws {
        var office = TestOffice()
        let token = try office.apply(.imaging, "shop-*")
        try office.enroll("shop-1", token)
        office.keys["shop-2"] = office.keys["shop-1"]
        try office.expectRefusal("--new-key", "shop-2", token)
        #expect(office.nodes == ["shop-1": ["shop-1"]])
    }

    @Test func revokingATokenKeepsItsNodes() throws {
        var office = TestOffice()
        let token = try office.apply(.add, "shop")
        try office.enroll("one", token)
        try office.apply(.revoke, SiteListing.Token.id(hash: SiteToken.hash(of: token)))
        try office.expectRefusal("was revoked", "two", token)
        #expect(office.nodes == ["shop": ["one"]])
    }
}
