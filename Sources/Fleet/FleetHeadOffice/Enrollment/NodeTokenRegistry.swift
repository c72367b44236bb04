/// The tokens of `edgenode setup --add-node`, which operators list and revoke together with the site tokens. They are
/// not part of the inventory: each head office node stores those that it has created.
package protocol NodeTokenRegistry: Sendable {
    /// Returns the pending tokens, and a note for each node whose tokens are unknown.
    func pending() async -> (tokens: [SiteListing.Token], notes: [String])

    /// Revokes a token at the node that has created it. The revocation is nil if none of the nodes that answer has
    /// the token, and `notes` then names the others.
    func revoke(id: String) async -> (revocation: NodeTokenRevocation?, notes: [String])
}

/// The result of revoking a token of `edgenode setup --add-node` (Sources/Fleet/wire-formats.md).
package struct NodeTokenRevocation: Codable, Sendable {
    /// False if the token was revoked already.
    let changed: Bool
    /// The key of the node that has joined with the token.
    let joinedNode: String?

    package init(changed: Bool, joinedNode: String?) {
        (self.changed, self.joinedNode) = (changed, joinedNode)
    }
}
