import Gossip
import NodeTrust

/// The site list's record of a client token. It has no secret, because the members verify the token themselves.
package struct ClientTokenRecord: Sendable, Equatable {
    package let id: String
    /// Seconds since 1970.
    package let expires: Int64
}

/// Client tokens and the removals of client nodes are fields (Sources/Fleet/state-formats.md), which head office
/// nodes of release 0.5.0 replicate too. A removal is a field of its site, so it changes the site's receipt, and with it
/// the hash of the profile in every release.
extension InventoryIndex {
    private static let removedPrefix = "client.removed."
    private static let revokedPrefix = "client.revoked."

    /// The owner of a site's tokens, which are no part of its receipt.
    private static func tokenOwner(ofSite id: String) -> String { "client-tokens:\(id)" }

    package func clientRevocations(ofSite id: String) -> ClientRevocations {
        ClientRevocations(
            removed: Set(removedClientNodes(ofSite: id).keys),
            tokens: Set(fields(of: id, prefix: Self.revokedPrefix).keys))
    }

    /// Returns the names of the removed client nodes by their keys, and `token` or `signer` for the ID of one.
    package func removedClientNodes(ofSite id: String) -> [String: String] {
        fields(of: id, prefix: Self.removedPrefix)
    }

    /// Returns the tokens that were created for a site, including expired and revoked ones.
    package func clientTokens(ofSite id: String) -> [ClientTokenRecord] {
        fields(of: Self.tokenOwner(ofSite: id)).compactMap { token, text in
            Int64(text).map { ClientTokenRecord(id: token, expires: $0) }
        }.sorted { ($0.expires, $0.id) < ($1.expires, $1.id) }
    }

    package func adding(clientToken token: String, expires: Int64, toSite id: String, now: Int64) -> Inventory
    {
        setting(fields: [token: "\(expires)"], of: Self.tokenOwner(ofSite: id), now: now)
    }

    /// - Parameter withNodes: whether the client nodes that have joined with the token are removed too.
    package func revoking(clientToken token: String, withNodes: Bool, ofSite id: String, now: Int64)
        -> Inventory
    {
        var fields: [String: String?] = [Self.revokedPrefix + token: "yes"]
        if withNodes { fields[Self.removedPrefix + token] = "token" }
        return setting(fields: fields, of: id, now: now)
    }

    package func removing(clientNode key: String, name: String, fromSite id: String, now: Int64) -> Inventory
    {
        guard field(Self.removedPrefix + key, of: id) == nil else { return Inventory() }
        return setting(fields: [Self.removedPrefix + key: name], of: id, now: now)
    }

    /// Ends the tokens and logins of signers.
    /// - Parameter signers: results of `ClientSigner.revocationID`, or `LegacyClientAuthority.revocationID`.
    package func revoking(clientSigners signers: [InvitationSerial], ofSite id: String, now: Int64)
        -> Inventory
    {
        let names = Set(signers.map { Self.removedPrefix + "\($0)" }).filter { field($0, of: id) == nil }
        return setting(
            fields: Dictionary(uniqueKeysWithValues: names.map { ($0, "signer") }), of: id, now: now)
    }

    /// Whether a write removes a client node or revokes a client token.
    static func revokesClient(_ field: Inventory.Field) -> Bool {
        field.text != nil && (field.name.hasPrefix(removedPrefix) || field.name.hasPrefix(revokedPrefix))
    }
}
