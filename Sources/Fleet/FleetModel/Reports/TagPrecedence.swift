/// Decides which rollout moves a tag that several rollouts name at different digests. The greatest precedence wins.
///
/// It depends only on signed revisions and on rollbacks at the site, so the head office and all nodes of a site agree.
package struct TagPrecedence: Sendable, Hashable, Comparable {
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

    package static func < (a: Self, b: Self) -> Bool {
        (a.isRollback ? 1 : 0, a.sequence, a.rollout) < (b.isRollback ? 1 : 0, b.sequence, b.rollout)
    }
}
