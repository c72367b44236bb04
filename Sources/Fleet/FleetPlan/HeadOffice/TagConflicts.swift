import FleetModel
import Support

/// The tags that rollouts name at different digests for the same sites, and the rollout that moves each of them there.
package struct TagConflicts: Sendable {
    package struct Conflict: Sendable, Equatable {
        package let winner: TagPrecedence
        package let loser: String
        package var tags: Set<String> = []
        package var sites: Set<String> = []
    }

    private struct Claim {
        let precedence: TagPrecedence
        let digest: String
    }

    /// The number of tags or sites that a note names.
    private static let exampleLimit = 3

    /// Sorted by the names of the winner and the loser.
    package let conflicts: [Conflict]

    /// - Parameters:
    ///   - rollouts: the newest list of each rollout.
    ///   - tagName: returns the same name for all ways to write an image's tag, or nil if it has none.
    package init(
        among rollouts: [Rollout], at sites: [SiteIdentity],
        tagName: (Rollout.Image) -> String? = { image in image.tag.map { "\(image.repository):\($0)" } }
    ) {
        var claims: [String: [Claim]] = [:]
        for rollout in rollouts {
            let precedence = TagPrecedence(of: rollout)
            for image in rollout.content.images {
                guard let tag = tagName(image) else { continue }
                claims[tag, default: []].append(Claim(precedence: precedence, digest: image.digest))
            }
        }
        let contested = claims.filter { _, claims in Set(claims.map(\.digest)).count > 1 }
        let names = Set(contested.values.joined().map(\.precedence.rollout))
        let rivals = rollouts.filter { names.contains($0.name) }
        let groups = Dictionary(grouping: rivals.isEmpty ? [] : sites) { site in
            Set(rivals.filter { $0.targets(site) }.map(\.name))
        }
        var found: [[String]: Conflict] = [:]
        for (targeting, sites) in groups where targeting.count > 1 {
            for conflict in Self.conflicts(over: contested, among: targeting) {
                let pair = [conflict.winner.rollout, conflict.loser]
                found[pair, default: conflict].tags.formUnion(conflict.tags)
                found[pair]?.sites.formUnion(sites.map(\.name))
            }
        }
        conflicts = found.sorted { $0.key.lexicographicallyPrecedes($1.key) }.map(\.value)
    }

    private static func conflicts(over contested: [String: [Claim]], among rollouts: Set<String>)
        -> [Conflict]
    {
        var found: [[String]: Conflict] = [:]
        for (tag, all) in contested {
            let claims = all.filter { rollouts.contains($0.precedence.rollout) }
            guard let winner = claims.max(by: { $0.precedence < $1.precedence }) else { continue }
            for loser in claims where loser.digest != winner.digest && loser.precedence != winner.precedence {
                let conflict = Conflict(winner: winner.precedence, loser: loser.precedence.rollout)
                found[[winner.precedence.rollout, conflict.loser], default: conflict].tags.insert(tag)
            }
        }
        return Array(found.values)
    }

    /// Returns a note for the operator on each conflict.
    /// - Parameter rollout: limits them to the conflicts of this rollout.
    package func notes(on rollout: String? = nil) -> [String] {
        conflicts.filter { rollout == nil || $0.winner.rollout == rollout || $0.loser == rollout }.map(
            Self.note)
    }

    private static func note(on conflict: Conflict) -> String {
        let winner = conflict.winner.rollout
        let reason =
            conflict.winner.isRollback
            ? "a rollback wins until its rollout has another revision" : "its revision is newer"
        return
            "\(winner) and \(conflict.loser) name different builds of \(list(conflict.tags)); \(winner) wins at "
            + "\(list(conflict.sites)), because \(reason). The build of \(conflict.loser) is available there by its digest"
    }

    private static func list(_ names: Set<String>) -> String {
        let examples = names.sorted().prefix(exampleLimit).joined(separator: ", ")
        return names.count > exampleLimit ? "\(examples) and \(names.count - exampleLimit) more" : examples
    }
}
