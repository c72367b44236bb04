import FleetModel
import Gossip
import NodeTrust
import Support
import Testing

@testable import FleetHeadOffice

/// A head office's inventory, without its file and its HTTP routes.
struct TestOffice {
    var index = InventoryIndex()
    var now: Int64 = 1000
    var url: String? = "https://hq.test"
    var keys: [String: NodeKey] = [:]

    /// The names of each site's nodes.
    var nodes: [String: [String]] {
        Dictionary(
            uniqueKeysWithValues: index.inventory.sites.keys.compactMap(index.record).map {
                ($0.name, $0.nodes.map(\.name).sorted())
            })
    }

    func site(_ name: String) -> Inventory.Site? { index.site(named: name)?.value.value }

    mutating func save(_ records: Inventory) { index.merge(index.entries(saving: records, now: now)) }

    /// Returns the alarms.
    mutating func pull(from other: TestOffice) -> [String] {
        let merge = InventoryMerge(other.index.inventory, into: index)
        index.merge(merge.change)
        return merge.alarms.map(\.description)
    }

    /// Returns the secret of the token that the change has issued, or else an empty string.
    @discardableResult
    mutating func apply(
        _ action: SiteChange.Action, _ name: String, _ adjust: (inout SiteChange) -> Void = { _ in }
    )
        throws -> String
    {
        var change = SiteChange(action, name)
        adjust(&change)
        let edit = try InventoryEdit(
            change, of: index, reports: [], candidates: [], address: .init(url: url, fingerprint: nil),
            now: now)
        save(edit.records)
        return try edit.reply.token.map { try SiteToken(parsing: $0).secret } ?? ""
    }

    /// Each node name has a key and a login of its own. A node outside the inventory reports as `shop-manual`.
    /// - Parameter adjust: changes the request after it has been signed.
    /// - Returns: the reason for a refusal, or nil.
    mutating func join(_ node: String, _ token: String, _ adjust: (inout JoinRequest) -> Void = { _ in })
        throws
        -> String?
    {
        let key = try keys[node] ?? NodeKey.generate()
        keys[node] = key
        var request = JoinRequest(
            token: token, key: "\(key.id)", name: node, credentialHash: SiteToken.hash(of: node))
        request.signature = Base64URL.encode(key.sign(request.signedBytes))
        adjust(&request)
        do throws(JoinRefusal) {
            let change = try index.join(request, now: now, newSite: InventoryEdit.randomSite()) {
                $0 == "shop-manual"
            }
            save(change)
            return nil
        } catch {
            return error.description
        }
    }

    mutating func enroll(_ node: String, _ token: String, sourceLocation: SourceLocation = #_sourceLocation)
        throws
    {
        let refusal = try join(node, token)
        #expect(refusal == nil, sourceLocation: sourceLocation)
    }

    mutating func expectRefusal(
        _ reason: String, _ node: String, _ token: String, sourceLocation: SourceLocation = #_sourceLocation,
        _ adjust: (inout JoinRequest) -> Void = { _ in }
    ) throws {
        let refusal = try join(node, token, adjust) ?? "the node has joined"
        #expect(refusal.contains(reason), "\(refusal)", sourceLocation: sourceLocation)
    }
}
