import FleetModel

/// Decides the image to which each tag points on a node, among the active revisions of all of its rollouts
/// (docs/fleet/reference/rollouts.md, "Shared tags").
package struct SharedTags: Sendable {
    /// The image that one rollout wants a tag to point to.
    package struct Claim: Sendable, Equatable {
        package let image: Rollout.Image
        fileprivate let precedence: TagPrecedence
        fileprivate let isTargeted: Bool

        package var rollout: String { precedence.rollout }

        /// A rollout that targets the site wins over any that does not.
        fileprivate func loses(to other: Claim) -> Bool {
            isTargeted == other.isTargeted ? precedence < other.precedence : other.isTargeted
        }
    }

    /// How the tags of one rollout fare.
    package struct Standing: Sendable, Equatable {
        /// The number of its tags that each other rollout points to another image.
        package var lostTags: [String: Int] = [:]
        /// Whether the rollouts that target the site move one of its tags, or claim all of them.
        package var isTakenOver = false

        package init() {}

        /// Nil if no tag is lost. It names no content, because anyone who may read the status sees it.
        var note: String? {
            guard !lostTags.isEmpty else { return nil }
            let winners = lostTags.sorted { $0.key < $1.key }.map { rollout, count in
                "rollout \(rollout) moves \(count == 1 ? "a shared tag" : "\(count) shared tags")"
            }
            return winners.joined(separator: ", ") + "; this revision's images are available by digest"
        }
    }

    private var claims: [String: [Claim]] = [:]

    /// - Parameters:
    ///   - records: by the rollout's name.
    ///   - incoming: a revision that counts as active in place of its rollout's record.
    ///   - tagName: returns the same name for all ways to write an image's tag, or nil to leave the image out.
    package init(
        _ records: [String: InstalledRollout], activating incoming: Rollout? = nil,
        tagName: (Rollout.Image) -> String? = Self.plainName
    ) {
        for (name, record) in records where name != incoming?.name {
            add(record.active.content.images, record.tagPrecedence, isTargeted: record.isTargeted, tagName)
        }
        guard let incoming else { return }
        add(incoming.content.images, TagPrecedence(of: incoming), isTargeted: true, tagName)
    }

    /// The claims on a client node.
    /// - Parameter decisions: by the rollout's name.
    package init(
        following decisions: [String: SiteRelease.Decision],
        tagName: (Rollout.Image) -> String? = Self.plainName
    ) {
        for (name, decision) in decisions where decision.hasLapsed != true {
            add(
                decision.active?.images ?? [], TagPrecedence(of: decision, rollout: name), isTargeted: true,
                tagName)
        }
    }

    package static func plainName(of image: Rollout.Image) -> String? {
        image.tag.map { "\(image.repository):\($0)" }
    }

    private mutating func add(
        _ images: [Rollout.Image], _ precedence: TagPrecedence, isTargeted: Bool,
        _ tagName: (Rollout.Image) -> String?
    ) {
        for image in images {
            guard let tag = tagName(image) else { continue }
            claims[tag, default: []].append(
                Claim(image: image, precedence: precedence, isTargeted: isTargeted))
        }
    }

    /// The winner of each tag.
    package var winners: [String: Claim] { claims.compactMapValues { $0.max { $0.loses(to: $1) } } }

    /// Returns nil if no active revision has the tag, which then stays as it is.
    package func winner(of tag: String) -> Claim? { claims[tag]?.max { $0.loses(to: $1) } }

    package func standing(of rollout: String) -> Standing {
        var standing = Standing()
        var isTaken: [Bool] = []
        for (tag, rivals) in claims {
            guard let own = rivals.first(where: { $0.rollout == rollout }), let winner = winner(of: tag)
            else {
                continue
            }
            let isOthers = winner.rollout != rollout
            isTaken.append(isOthers && winner.isTargeted)
            guard isOthers, winner.image.digest != own.image.digest else { continue }
            standing.lostTags[winner.rollout, default: 0] += 1
            if winner.isTargeted { standing.isTakenOver = true }
        }
        if !isTaken.isEmpty, !isTaken.contains(false) { standing.isTakenOver = true }
        return standing
    }
}
