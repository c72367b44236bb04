/// Decides which rollout moves a tag that several rollouts name at different digests. The greatest precedence wins.
///
/// It depends only on signed revisions and on rollbacks at the site, so the head office and all nodes of a site agree.
package struct TagPrecedence: Sendable, Hashable, Comparable {
    /// A precedence as a site's node sends it to a client node.
    package struct Rank: Codable, Sendable, Hashable {
        fileprivate let isRollback: Bool
        fileprivate let sequence: UInt64
    }

    package let rollout: String
    /// A rollback wins over every release, until its rollout has another revision.
    package let isRollback: Bool
    /// The revision's `id`, or the time of a rollback at the site. Both follow the clock, in seconds since 1970.
    private let sequence: UInt64

    /// - Parameter siteRollback: the order of the rollback at the site that has made `revision` active, if one has.
    package init(of revision: Rollout, siteRollback: SiteRelease.Order? = nil) {
        rollout = revision.name
        isRollback = revision.restores != nil || siteRollback != nil
        sequence = siteRollback.map { max($0.newest, UInt64(clamping: $0.time)) } ?? revision.id
    }

    /// The precedence on a client node. A decision of release 0.6.0 has none, and does not show a rollback at the head office.
    package init(of decision: SiteRelease.Decision, rollout: String) {
        let (active, order) = (decision.active?.id ?? 0, decision.order)
        self.rollout = rollout
        isRollback = decision.rank?.isRollback ?? (order.time != 0 && active < order.newest)
        sequence =
            decision.rank?.sequence ?? (isRollback ? max(order.newest, UInt64(clamping: order.time)) : active)
    }

    package var rank: Rank { Rank(isRollback: isRollback, sequence: sequence) }

    package static func < (a: Self, b: Self) -> Bool {
        (a.isRollback ? 1 : 0, a.sequence, a.rollout) < (b.isRollback ? 1 : 0, b.sequence, b.rollout)
    }
}
