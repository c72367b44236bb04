/// The recent revisions of a rollout: the JSON of `GET /api/v1/rollouts/NAME`.
package struct RolloutHistory: Codable, Sendable, Equatable {
    package enum Outcome: String, Codable, Sendable {
        /// On trial at the canary sites.
        case candidate
        /// The revision that all other targets get.
        case released
        /// Released, and then followed by another release.
        case superseded
        /// Replaced before it had passed its canaries.
        case withdrawn
        case rolledBack = "rolled_back"

        package var isAbandoned: Bool { self == .withdrawn || self == .rolledBack }
        package var label: String { self == .rolledBack ? "rolled back" : rawValue }
    }

    package struct Revision: Codable, Sendable, Equatable {
        package var revision: Int
        package var id: UInt64
        /// Seconds since 1970.
        package var created: Int64
        /// The login that created the revision; nil if it is not known.
        package var author: String?
        /// The login that promoted the revision, or `canaries`.
        package var promotedBy: String?
        package var outcome: Outcome
        package var restores: Int?
        package var delivery: Rollout.Delivery
        /// How long the canaries must be complete; nil if no time is required.
        package var canarySeconds: Int?
        package var images: [Rollout.Image]
        /// Each has the form `path@version`.
        package var modules: [String]
        package var settings: String?

        package init(_ rollout: Rollout, author: String? = nil) {
            (revision, id, created, self.author) = (rollout.revision, rollout.id, rollout.created, author)
            (restores, delivery) = (rollout.restores, rollout.delivery)
            outcome = rollout.promoted ? .released : .candidate
            (images, settings) = (rollout.content.images, rollout.content.settings)
            modules = rollout.content.files.filter { $0.name.hasSuffix(".zip") }.map {
                String($0.name.dropFirst("go/".count).dropLast(".zip".count))
            }
        }
    }

    /// The most revisions, and the most images and modules in all of them together.
    private static let (revisionLimit, nameLimit) = (100, 50_000)

    package var name: String
    /// Oldest first.
    package var revisions: [Revision]
    /// The earlier revisions whose content is still pinned, so that a rollback can return to them.
    package var restorable: [Int]

    package init(name: String, revisions: [Revision] = [], restorable: [Int] = []) {
        (self.name, self.revisions, self.restorable) = (name, revisions, restorable)
    }

    /// Compares a revision with the one before it. Returns nil if that is no longer known.
    package func diff(of revision: Revision) -> RolloutDiff? {
        let previous = revisions.last { $0.id < revision.id }
        return previous == nil && revision.revision > 1 ? nil : RolloutDiff(from: previous, to: revision)
    }

    /// Returns the last revision with this image, if all that had it were withdrawn or rolled back.
    package func abandonedRevision(with image: Rollout.Image) -> Revision? {
        let found = revisions.filter { $0.images.contains { $0.digest == image.digest } }
        return found.allSatisfy(\.outcome.isAbandoned) ? found.last : nil
    }

    /// Makes `rollout` the newest revision, or records its promotion, and updates the outcomes of the others.
    package mutating func record(_ rollout: Rollout, author: String? = nil) {
        var newest = revisions.first { $0.id == rollout.id } ?? Revision(rollout, author: author)
        newest.outcome = rollout.promoted ? .released : .candidate
        revisions.removeAll { $0.id >= rollout.id }
        for (index, old) in revisions.enumerated() {
            let isUndone = rollout.restores.map { $0 < old.restores ?? old.revision } ?? false
            switch old.outcome {
            case .candidate: revisions[index].outcome = .withdrawn
            case .released where rollout.promoted, .superseded where isUndone:
                revisions[index].outcome = isUndone ? .rolledBack : .superseded
            default: break
            }
        }
        revisions.append(newest)
        while revisions.count > Self.revisionLimit
            || revisions.reduce(0, { $0 + $1.images.count + $1.modules.count }) > Self.nameLimit,
            let oldest = revisions.dropLast().firstIndex(where: { $0.outcome != .released })
        {
            revisions.remove(at: oldest)
        }
    }
}
