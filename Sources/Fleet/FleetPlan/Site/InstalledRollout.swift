import FleetModel
import Support

/// The revisions of a rollout that a node has activated.
package struct InstalledRollout: Codable, Sendable, Equatable {
    package private(set) var active: Rollout
    /// The last revision with other content, which stays held for a rollback.
    package internal(set) var previous: Rollout?
    /// The content that an operator has rolled back on this node.
    package private(set) var rejected: Rollout.Content?
    /// The settings of a revision that the active settings would keep from being fetched. They apply instead.
    var earlySettings: String?
    /// The images that were active before, the latest first, so that a pod of an old revision can still start.
    /// Nil if there are none.
    private var formerImages: [Rollout.Image]?
    /// When an operator last began or ended a rollback at the site. Nil once a newer revision is active.
    var lastRollback: SiteRelease.Order?
    /// Nil until the node has learned of a rollback at the site.
    var rollbacks: RollbackLog?
    /// True if the node has installed the active content as a new machine, regardless of the window.
    var isFirstInstall: Bool?

    init(activating revision: Rollout, isNewest: Bool, after last: InstalledRollout?) {
        active = revision
        isFirstInstall = last?.active.content == revision.content ? last?.isFirstInstall : nil
        previous = last?.active.content == revision.content ? last?.previous : last?.active
        rejected = isNewest && last?.rejected != revision.content ? nil : last?.rejected
        var seen = Set(revision.content.images)
        let former = (last?.imagesByRecency ?? []).filter { seen.insert($0).inserted }
        formerImages = former.isEmpty ? nil : Array(former.prefix(Rollout.imageLimit))
        lastRollback = last?.lastRollback.flatMap { $0.newest >= revision.id ? $0 : nil }
        rollbacks = last?.rollbacks
    }

    /// Follows another node's rollback. The node may not have the content of `target` yet.
    init(returningTo target: Rollout, rejecting content: Rollout.Content, after last: InstalledRollout?) {
        self.init(activating: target, isNewest: false, after: last)
        rejected = content
    }

    /// The revisions that the node holds.
    package var revisions: [Rollout] { [active, previous].compactMap(\.self) }

    /// The place of the active revision among the decisions of the site's nodes.
    var order: SiteRelease.Order { lastRollback ?? SiteRelease.Order(newest: active.id) }

    /// The distributed settings that are in effect.
    package var settings: String? { earlySettings ?? active.content.settings }

    var contents: [Rollout.Content] { [active.content] + (previous.map { [$0.content] } ?? []) }

    /// The images that are or were active, the latest first. It may have duplicates.
    var imagesByRecency: [Rollout.Image] { contents.flatMap(\.images) + (formerImages ?? []) }

    /// Rejects the content of `newest`, or accepts it again if `revision` has that content.
    package mutating func rollBack(from newest: Rollout, to revision: Int?) throws(CommandFailure) {
        let known: [Rollout] = [newest, active, previous].compactMap(\.self)
        if known.contains(where: { $0.revision == revision && $0.content == newest.content }) {
            guard rejected == newest.content else { return }
            if let undone = previous, undone.content == newest.content {
                previous = exchange(&active, with: undone)
            }
            rejected = nil
            return
        }
        if active.content == newest.content {
            guard let earlier = previous else {
                throw CommandFailure(.usage, "this node has no earlier revision of \(newest.name)")
            }
            guard revision != nil || !newest.withdraws(earlier) else {
                throw CommandFailure(
                    .incomplete,
                    "nothing was changed: the head office has withdrawn or rolled back revision \(earlier.revision), "
                        + "this node's previous one; to activate it anyway, add --revision \(earlier.revision)"
                )
            }
            previous = exchange(&active, with: earlier)
        }
        guard revision == nil || revision == active.revision else {
            throw CommandFailure(
                .usage,
                "this node can only return to revision \(active.revision) or \(newest.revision); choose others at the head office"
            )
        }
        rejected = newest.content
    }
}
