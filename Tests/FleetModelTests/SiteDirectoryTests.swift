import Gossip
import NodeTrust
import Testing

@testable import FleetModel

struct SiteDirectoryTests {
    /// The few IDs, names and keys make conflicts frequent.
    private func randomChange(version: Int64, using random: inout GossipRandom) -> Inventory {
        func pick(_ prefix: String, of count: Int) -> String {
            prefix + "\(Int.random(in: 0..<count, using: &random))"
        }
        var change = Inventory()
        switch Int.random(in: 0..<5, using: &random) {
        case 0, 1:
            let site = Inventory.Site(
                name: pick("shop-", of: 3), created: .random(in: 0..<5, using: &random), origin: .added,
                secret: "", settings: Inventory.Settings())
            change.sites[pick("site", of: 5)] = Inventory.Entry(site, now: version)
        case 2, 3:
            let node = SiteRecord.Node(
                key: pick("key", of: 4), name: "node", enrolled: .random(in: 0..<5, using: &random))
            change.members[pick("member", of: 8)] = Inventory.Entry(
                Inventory.Member(site: pick("site", of: 5), node: node), now: version)
        default:
            var scope = SiteScope()
            scope.patterns = [pick("oci/app", of: 9)]
            change[scopeOf: pick("site", of: 5)] = Inventory.Entry(scope, now: version)
        }
        if Int.random(in: 0..<8, using: &random) == 0 {
            change.sites = change.sites.mapValues(\.tombstone)
            change.members = change.members.mapValues(\.tombstone)
        }
        return change
    }

    @Test(arguments: 0..<20 as Range<UInt8>)
    func theDirectoryFollowsEveryChange(seed: UInt8) {
        var random = GossipRandom(seed: Array(repeating: seed, count: GossipRandom.seedByteCount))
        var index = InventoryIndex()
        for version in 0..<60 as Range<Int64> {
            index.merge(randomChange(version: version, using: &random))
            let records = index.inventory.sites.keys.compactMap(index.record)
            let keys = Set(index.inventory.members.values.map(\.value.node.key))
            let expected = SiteDirectory(
                records, revokedKeys: keys.subtracting(records.flatMap(\.nodes).map(\.key)))
            #expect(index.directory.sites == expected.sites)
            #expect(index.directory.revokedKeys == expected.revokedKeys)
            for key in (0..<4).map({ "key\($0)" }) {
                #expect(index.directory.site(ofNode: key) == expected.site(ofNode: key))
            }
            let scopes = Dictionary(uniqueKeysWithValues: records.map { ($0.name, $0.id) })
                .compactMapValues { index.inventory[scopeOf: $0]?.value }
            #expect(index.directory.scopes == scopes)
        }
    }
}
