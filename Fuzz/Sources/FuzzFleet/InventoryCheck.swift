import FleetModel
import Gossip
import NodeTrust
import Support

/// Parses the input as the body of a site token, as a join request and as an inventory.
func checkInventory(_ input: [UInt8], key: NodeKey) {
    let text = SiteToken.prefix + Base64URL.encode(input + SHA256.hash(input).prefix(4))
    if let token = try? SiteToken(parsing: text) {
        precondition((try? SiteToken(parsing: token.text)) == token)
    }
    if let profile = try? JSONCoding.decode(SiteProfile.self, from: input) {
        precondition(profile.hash.count == 16)
    }
    if var request = try? JSONCoding.decode(JoinRequest.self, from: input) {
        (request.key, request.signature) = ("\(key.id)", Base64URL.encode(key.sign(request.signedBytes)))
        var inventory = Inventory()
        let token = Inventory.Token(
            scope: .imaging(pattern: "*", settings: Inventory.Settings()), expires: 2, singleUse: true)
        inventory.tokens[SiteToken.hash(of: request.token)] = Inventory.Entry(token, now: 0)
        var index = InventoryIndex(inventory)
        if let change = try? index.join(
            request, now: 1, newSite: ("id", "secret"), isReported: { _ in false })
        {
            index.merge(change)
            precondition(index.directory.site(ofNode: request.key) != nil)
        }
    }
    guard let inventory = try? Inventory(parsing: input) else { return }
    precondition((try? Inventory(parsing: inventory.encoded)) == inventory)
    var reversed = InventoryIndex()
    for line in input.split(separator: 10, omittingEmptySubsequences: false).dropLast().reversed() {
        reversed.merge((try? Inventory(parsing: Array(line) + [10])) ?? Inventory())
    }
    precondition(reversed.inventory == inventory)
    precondition(reversed.directory.sites == InventoryIndex(inventory).directory.sites)
}
