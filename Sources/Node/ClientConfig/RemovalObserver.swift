import NodeConfig

/// What a node knows about its own removal, besides its profile (docs/fleet/reference/sites.md, "Removed nodes"). No member
/// blocks.
package protocol RemovalObserver: Sendable {
    /// Whether the node has learned of its removal, and its active profile does not say so yet.
    var isNotified: Bool { get }
    /// The addresses of the nodes that have notified this one.
    var successors: [String] { get }
    /// Whether a client has recently pulled from this node, although it is removed.
    var hasServedClients: Bool { get }

    /// Takes the notice of another node of the site. Any device can send one, so the proof must be checked.
    func takeNotice(_ proof: String, from address: String, to enrollment: SiteEnrollment)
}
