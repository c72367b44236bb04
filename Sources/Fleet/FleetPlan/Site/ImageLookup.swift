import FleetModel

/// Finds the revision that a deployment names by its images, among those that a node knows of one rollout.
package struct ImageLookup {
    /// An image as a deployment names it.
    package struct Image: Sendable {
        /// After aliases and rewrites.
        let repository: String
        let tag: String?
        /// Takes precedence over the tag.
        let digest: String?
        /// Whether the caller may pull the repository's private images. If not, they never match.
        package let includesPrivate: Bool

        package init(repository: String, tag: String?, digest: String?, includesPrivate: Bool) {
            self.repository = repository
            self.tag = tag
            self.digest = digest
            self.includesPrivate = includesPrivate
        }
    }

    package enum Match: Sendable, Equatable {
        case active(Rollout)
        /// The images were active on this node, but not all of them are any more. Those that are wanted by digest have no tag.
        case superseded([Rollout.Image])
        /// The revision that the node is installing, or will install when its window opens.
        case due(Rollout)
        /// A revision that targets the site, but that the node is not to install now, such as a candidate for other canaries.
        case deferred(Rollout)
        case untargeted(Rollout)
        /// An operator has rolled the images back on this node.
        case rolledBack
        case unknown
    }

    private let wanted: [Image]
    private let repository: (Rollout.Image) -> String

    /// - Parameter repository: returns an image's repository after aliases and rewrites.
    package init(_ wanted: [Image], repository: @escaping (Rollout.Image) -> String) {
        self.wanted = wanted
        self.repository = repository
    }

    /// - Parameter list: the newest signed revision.
    package func match(list: Rollout?, installed: InstalledRollout?, site: SiteIdentity) -> Match {
        guard list?.removed != true else { return .unknown }
        let offered = [list, list?.releasedRevision].compactMap(\.self)
        let held = installed.flatMap { find(in: $0.imagesByRecency) }
        let due = offered.first {
            $0.targets(site) && ($0.promoted || $0.isCanary(site)) && $0.content != installed?.rejected
        }
        // A tag that is about to move means the newer image.
        if let due, due.id > installed?.active.id ?? 0, let images = find(in: due.content.images),
            images.map(\.digest) != held?.map(\.digest)
        {
            return .due(due)
        }
        if let active = installed?.active, find(in: active.content.images) != nil { return .active(active) }
        if let rejected = installed?.rejected, find(in: rejected.images) != nil { return .rolledBack }
        if let held { return .superseded(held) }
        guard let other = offered.first(where: { find(in: $0.content.images) != nil }) else {
            return .unknown
        }
        return other.targets(site) ? .deferred(other) : .untargeted(other)
    }

    /// Like `match(list:installed:site:)`, on the node that has signed the rollout and offers `active` to client nodes.
    package func match(published list: Rollout, active: Rollout?, site: SiteIdentity) -> Match {
        let installed = active.map { InstalledRollout(activating: $0, isNewest: true, after: nil) }
        return match(list: list, installed: installed, site: site)
    }

    /// Returns the first match of each wanted image, or nil if one has none.
    private func find(in images: [Rollout.Image]) -> [Rollout.Image]? {
        var found: [Rollout.Image] = []
        for image in wanted {
            guard var match = images.first(where: { matches($0, image) }) else { return nil }
            if image.digest != nil { match.tag = nil }
            found.append(match)
        }
        return found
    }

    private func matches(_ candidate: Rollout.Image, _ image: Image) -> Bool {
        let isSameVersion = image.digest.map { $0 == candidate.digest } ?? (image.tag == candidate.tag)
        return isSameVersion && (image.includesPrivate || !candidate.isPrivate)
            && repository(candidate) == image.repository
    }
}
