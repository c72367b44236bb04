import FleetModel
import Support
import Testing

@testable import FleetHeadOffice

@Suite("An operator's changes to the site list")
struct InventoryEditTests {
    @Test func refusesInvalidChanges() throws {
        var office = TestOffice()
        try office.apply(.add, "shop")
        let cases:
            [(reason: String, action: SiteChange.Action, name: String, adjust: (inout SiteChange) -> Void)] =
                [
                    ("site token shop", .add, "shop", { _ in }),
                    ("--imaging", .add, "shop-*", { _ in }),
                    ("invalid pattern", .imaging, "shop *", { _ in }),
                    ("between 1s and 730d", .token, "shop", { $0.validSeconds = 0 }),
                    ("region=north", .set, "shop", { $0.labels = ["north"] }),
                    ("has no label", .set, "shop", { $0.removeLabels = ["a"] }),
                    ("invalid certificate name", .set, "shop", { $0.certificateNames = ["a b"] }),
                    ("https URL", .set, "shop", { $0.parent = "http://hq.test" }),
                    ("https URL", .set, "shop", { $0.parent = "https://hq.test/v2" }),
                    ("0 nodes named", .replace, "shop", { $0.node = "three" }),
                    ("no such token", .revoke, "0123", { _ in }),
                    ("no node outside the site list", .adopt, "depot", { _ in }),
                ]
        for (reason, action, name, adjust) in cases {
            var message = "accepted"
            do { try office.apply(action, name, adjust) } catch { message = "\(error)" }
            #expect(message.contains(reason), "\(action) \(name): \(message)")
        }
    }

    @Test func aTokenNeedsAnHTTPSAddress() throws {
        var office = TestOffice()
        office.url = nil
        #expect(throws: CommandFailure.self) { try office.apply(.add, "shop") }
        try office.apply(.add, "shop") { $0.parent = "https://proxy.test" }
        #expect(office.nodes == ["shop": []])
    }

    @Test func changesOnlyTheNamedSettings() throws {
        var office = TestOffice()
        try office.apply(.add, "shop") {
            $0.labels = ["a=1", "b=1", "c=1"]
            $0.timeZone = "Europe/Oslo"
        }
        try office.apply(.set, "shop") {
            $0.labels = ["a=2"]
            $0.removeLabels = ["b"]
            $0.certificateNames = ["Cache.Shop.Test"]
        }
        var expected = Inventory.Settings()
        expected.labels = ["a=2", "c=1"]
        expected.timeZone = "Europe/Oslo"
        expected.certificateNames = ["cache.shop.test"]
        #expect(office.site("shop")?.settings == expected)
        try office.apply(.set, "shop") { $0.timeZone = "" }
        expected.timeZone = nil
        #expect(office.site("shop")?.settings == expected)
    }

    @Test func replacingRevokesNodesAndTokensAndKeepsTheSecret() throws {
        var office = TestOffice()
        let old = try office.apply(.add, "shop")
        let secret = try #require(office.site("shop")?.secret)
        try office.enroll("one", old)
        try office.enroll("two", old)
        let new = try office.apply(.replace, "shop") { $0.node = "two" }
        #expect(office.nodes == ["shop": ["one"]])
        try office.expectRefusal("was revoked", "two", old)
        try office.enroll("two", new)
        try office.apply(.remove, "shop") { $0.node = "one" }
        #expect(office.nodes == ["shop": ["two"]])
        try office.apply(.replace, "shop")
        #expect(office.nodes == ["shop": []])
        #expect(office.site("shop")?.secret == secret)
    }

    @Test func aSiteThatIsAddedAgainInheritsNothing() throws {
        var office = TestOffice()
        let old = try office.apply(.add, "shop")
        let secret = try #require(office.site("shop")?.secret)
        try office.enroll("one", old)
        try office.apply(.remove, "shop")
        #expect(office.index.inventory.sites.values.map(\.value.secret) == [""])
        try office.apply(.add, "shop")
        try office.expectRefusal("site that was removed", "one", old)
        #expect(office.nodes == ["shop": []])
        #expect(office.site("shop")?.secret != secret)
    }
}
