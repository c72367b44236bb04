import FleetModel
import FleetPlan
import FleetSite
import Prefetch
import PullThrough

/// The author of a change of a rollout, and its precondition.
struct ChangeContext: Sendable {
    var author: String?
    /// The revision that must be the newest; 0 if the rollout must not exist.
    var expectedRevision: Int?
    /// Whether an imported tag fails too while its registry refuses it or is unreachable.
    var isStrict = false
    /// Whether the change is a scheduled refresh.
    var isRefresh = false
    /// Throws if the author may not release this content.
    var authorize: @Sendable (Rollout.Content) async throws -> Void = { _ in }
}

/// The response to a change of a rollout.
package struct RolloutChange: Codable, Sendable, Equatable {
    package var name: String
    package var revision: Int
    /// False if the rollout already was as requested.
    package var changed = true
    /// True if the change was made at a site.
    package var local = false
    package var notes: [String] = []
    /// The revision that was created or, after a dry run, would be.
    package var details: RolloutHistory.Revision?
    package var diff: RolloutDiff?
    /// The images that keep an earlier digest, because their registries no longer have their tags. Nil if there are none.
    package var deletedTags: [String]?
    /// Only after a dry run, and only if it could be computed.
    package var estimate: TransferEstimate?
    /// After a rollback at a site: the names of its other nodes that have followed, and of those that have not.
    package var followed: [String]?
    package var notFollowed: [String]?
}

extension RolloutChange {
    /// Describes the step from the newest revision of `plan` to the result of `change`, which may be that revision.
    /// - Parameter draft: nil for a rollback.
    init(
        _ change: HeadOfficePlan.Change, of plan: HeadOfficePlan, draft: RolloutDraft?, author: String?,
        _ prefetcher: Prefetcher
    ) throws {
        let next = try change.list ?? plan.existing()
        let history = plan.history
        let newest = history?.revisions.last?.qualified(prefetcher)
        let same = change.list == nil ? newest : nil
        var details = same ?? RolloutHistory.Revision(next, author: author).qualified(prefetcher)
        details.canarySeconds = draft?.canarySeconds(of: next)
        var notes = change.notes
        for image in details.images where draft != nil && newest?.images.contains(image) != true {
            guard let old = history?.abandonedRevision(with: image) else { continue }
            notes.append(
                "\(image.text) is the build of revision \(old.revision), which was \(old.outcome.label)")
        }
        self.init(
            name: next.name, revision: next.revision, changed: same == nil, notes: notes, details: details,
            diff: RolloutDiff(from: newest, to: details),
            deletedTags: change.deletedTags.isEmpty ? nil : change.deletedTags)
    }
}

extension RolloutHistory.Revision {
    func qualified(_ prefetcher: Prefetcher) -> Self {
        var copy = self
        copy.images = images.map { $0.qualified(prefetcher) }
        return copy
    }
}

extension RolloutChange {
    /// Follows a name in the note that its registry has not confirmed it.
    static let outdatedNotice = " was resolved from the cache and may be outdated"

    /// Returns the note about a name that should have failed, which a head office of release 0.7.0 or older has
    /// resolved from its cache.
    package func unconfirmedName(isStrict: Bool) -> String? {
        notes.first {
            $0.contains(Self.outdatedNotice) && (isStrict || !$0.contains(NamePuller.importNotice))
        }
    }
}
