/// What a head office node tells the others about its state (Sources/Fleet/wire-formats.md).
struct ReplicaSummary: Codable, Sendable {
    /// The digest of the inventory, in base64url.
    var inventory: String
    var rollouts: [String: RolloutVersion]
    /// Whether the node is changing a rollout or the inventory, or is about to.
    var changing: Bool
    var failover: FailoverOffer
    /// Changes with the node's configuration. Nil from release 0.4.0, which does not pull the presence of sites.
    var configuration: UInt32?
}
