import Gossip

/// Checks the bearer tokens of client nodes (docs/client-nodes.md).
package protocol ClientNodeLogins: Sendable {
    /// Called on the event loop for each request, so that a removal takes effect at once: must not block.
    func clientNode(forToken token: String) -> Result<(key: NodeID, name: String), AccessDenial>
}

extension AccessToken {
    /// The prefix of the bearer token of a client node.
    package static let clientNodePrefix = prefix + "client_"
}
