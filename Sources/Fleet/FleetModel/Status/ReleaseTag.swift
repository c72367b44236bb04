import OCI

/// The tag by which people know a revision, such as `till:1.4`.
package struct ReleaseTag: Codable, Sendable, Equatable {
    package var revision: Int
    package var tag: String
}

extension RolloutHistory {
    /// Names each revision that has images after its main one: the image that has changed most often in the history.
    /// Among equals, one with the rollout's name comes first, and then a private or hosted one.
    package var releaseTags: [ReleaseTag] {
        var digests: [String: Set<String>] = [:]
        var tagUses: [String: [String?: Int]] = [:]
        for image in revisions.lazy.flatMap(\.images) {
            digests[image.repository, default: []].insert(image.digest)
            tagUses[image.repository, default: [:]][image.tag, default: 0] += 1
        }
        func rank(_ image: Rollout.Image) -> (Int, Int, Int, Int) {
            let isHosted = !ImageReference.isHost(String(image.repository.prefix { $0 != "/" }))
            return (
                -(digests[image.repository]?.count ?? 0), image.repository.hasSuffix("/\(name)") ? 0 : 1,
                image.isPrivate || isHosted ? 0 : 1,
                // A version says more than a tag such as `stable`, which every revision has.
                image.tag == nil ? .max : tagUses[image.repository]?[image.tag] ?? 0
            )
        }
        return revisions.compactMap { revision in
            let ranked = revision.images.map { (image: $0, rank: rank($0)) }
            guard let image = ranked.min(by: { $0.rank < $1.rank })?.image else { return nil }
            let version = image.tag.map { ":\($0)" } ?? "@\(image.digest.prefix("sha256:".count + 12))"
            let lastComponent = image.repository.split(separator: "/").last ?? ""
            return ReleaseTag(revision: revision.revision, tag: "\(lastComponent)\(version)")
        }
    }
}
