import Gossip
import NodeTrust
import Testing

@testable import FleetModel

struct ReportPolicyTests {
    private let inventory: SiteDirectory = {
        var site = SiteRecord(id: "1", name: "shop-a")
        site.nodes = [SiteRecord.Node(key: "enrolled", name: "node", enrolled: 0)]
        return SiteDirectory([site], revokedKeys: ["revoked"])
    }()

    private func outcome(
        _ policy: ReportPolicy, _ key: String, _ site: String = "shop-b", isInTable: Bool = false,
        hasLogin: Bool = false
    ) -> String {
        switch policy.verdict(on: key, claiming: site, isInTable: isInTable, hasLogin: hasLogin) {
        case .accepted: "accepted"
        case .candidate: "candidate"
        case .refused: "refused"
        }
    }

    private func report(_ site: String, by key: NodeKey, sequence: UInt64 = 1) -> SignedReport {
        var report = NodeReport(name: "node", site: SiteIdentity(name: site), interval: .seconds(30))
        report.sequence = sequence
        return SignedReport(report, key: key)
    }

    @Test func withoutAnInventoryEveryKeyCounts() {
        let policy = ReportPolicy(inventory: SiteDirectory(), siteKeys: nil)
        #expect(!policy.isClosed && outcome(policy, "new") == "accepted")
    }

    @Test func withAnInventoryOnlyItsKeysAndTheEarlierOnesCount() {
        let policy = ReportPolicy(inventory: inventory, siteKeys: nil)
        #expect(outcome(policy, "enrolled") == "accepted")
        #expect(outcome(policy, "earlier", isInTable: true) == "accepted")
        #expect(outcome(policy, "new") == "candidate")
        #expect(outcome(policy, "new", hasLogin: true) == "candidate")
        #expect(outcome(policy, "new", "shop-a") == "refused")
        #expect(outcome(policy, "earlier", "shop-a", isInTable: true) == "refused")
        #expect(outcome(policy, "revoked", isInTable: true) == "refused")
    }

    @Test func anInventoryWithoutSitesOrThatIsUnreadableStaysClosed() {
        var (records, unreadable) = (Inventory(), SiteDirectory())
        let site = Inventory.Site(
            name: "a", created: 0, origin: .added, secret: "", settings: Inventory.Settings())
        records.sites["1"] = Inventory.Entry(site, now: 0).tombstone
        #expect(
            outcome(ReportPolicy(inventory: InventoryIndex(records).directory, siteKeys: nil), "new")
                == "candidate")
        unreadable.failure = "corrupt"
        let policy = ReportPolicy(inventory: unreadable, siteKeys: nil)
        #expect(
            outcome(policy, "new") == "refused" && outcome(policy, "earlier", isInTable: true) == "accepted")
    }

    @Test func anEnrolledSiteRelaysOnlyForNodesThatItKnows() {
        let policy = ReportPolicy(inventory: SiteDirectory(), siteKeys: ["neighbor"])
        #expect(policy.isClosed && outcome(policy, "guest") == "refused")
        #expect(outcome(policy, "neighbor") == "accepted")
        #expect(outcome(policy, "branch", hasLogin: true) == "accepted")
        #expect(outcome(policy, "earlier", isInTable: true) == "accepted")
    }

    @Test func manyKeysFromOneAddressDisplaceOnlyEachOther() throws {
        var list = CandidateList()
        let real = try NodeKey.generate()
        for sequence: UInt64 in 1...2 {
            list.record(report("shop-new", by: real, sequence: sequence), from: "10.0.0.1", now: 0)
        }
        for number in 0..<300 {
            list.record(report("x\(number)", by: try .generate()), from: "10.0.0.2", now: 1)
        }
        let sites = list.entries(now: 2).map(\.signed.report.site.name)
        #expect(sites == ["shop-new"] + (201..<300).map { "x\($0)" })
        #expect(list.entries(now: 3_600_000).count == 99)
        #expect(list.forget("x299") == 1)
    }

    /// With a pass over the table for each new key, this takes minutes.
    @Test(.timeLimit(.minutes(1))) func aFullTableHasRoomForAnEnrolledKey() throws {
        var table = FleetTable()
        for _ in 0..<FleetTable.nodeLimit { _ = table.record(report("x", by: try .generate()), now: 0) }
        let (shop, key) = (report("shop-a", by: try .generate()), try NodeKey.generate())
        #expect(table.record(report("y", by: key), now: 0) == .full)
        #expect(table.record(shop, isEnrolled: true, now: 0) == .recorded)
        #expect(table.forget("x") == FleetTable.nodeLimit)
        #expect(table.record(report("y", by: key), now: 0) == .recorded)
        #expect(table.record(report("z", by: key, sequence: 2), now: 0) == .recorded)
        #expect(try table.reportCount == 3 && FleetTable(parsing: table.encoded).reportCount == 3)
        table.remove(key.id)
        #expect(table.reportCount == 1)
    }
}
