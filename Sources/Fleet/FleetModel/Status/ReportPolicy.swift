/// Decides whose reports a node records (docs/fleet/rollouts.md).
///
/// A node without an inventory or an enrollment records every report. The others add only keys that they know to their
/// table. The table's earlier keys stay, so an upgrade or the first `site add` cuts off no site.
package struct ReportPolicy: Sendable {
    package enum Verdict: Sendable, Equatable {
        case accepted
        /// The report does not count, but is listed for `site adopt`.
        case candidate(reason: String)
        case refused(reason: String)
    }

    private let inventory: SiteDirectory
    private let siteKeys: Set<String>?

    /// - Parameter siteKeys: at an enrolled site, the keys of its nodes.
    package init(inventory: SiteDirectory, siteKeys: Set<String>?) {
        (self.inventory, self.siteKeys) = (inventory, siteKeys)
    }

    /// Whether unknown nodes may neither report nor read the lists of rollouts.
    package var isClosed: Bool { inventory.exists || siteKeys != nil }

    /// - Parameters:
    ///   - isInTable: whether the node has recorded a report of this key before.
    ///   - hasLogin: whether the caller is a cluster member, or a user or token of this node.
    package func verdict(on key: String, claiming site: String, isInTable: Bool, hasLogin: Bool) -> Verdict {
        if let reason = inventory.refusal(of: key, claiming: site) { return .refused(reason: reason) }
        if !isClosed || isInTable || inventory.site(ofNode: key) != nil { return .accepted }
        if inventory.failure != nil {
            return .refused(reason: "the head office cannot read its site list; see edgenode site list there")
        }
        if inventory.exists {
            return .candidate(
                reason: "this node is not in the head office's site list; join with a site token, "
                    + "run edgenode site adopt \(site) --node \(key) at the head office, "
                    + "or set fleet.report = false if it needs no rollouts")
        }
        if hasLogin || siteKeys?.contains(key) == true { return .accepted }
        return .refused(
            reason: "an enrolled site relays reports only for nodes that log in to it; "
                + "set upstream.parent_token_file to a token of the parent, or set fleet.report = false")
    }
}
