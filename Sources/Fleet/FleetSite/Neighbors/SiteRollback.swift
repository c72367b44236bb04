import FleetModel
import Gossip
import NodeTrust

/// The result of `rollout rollback` at a site.
package struct SiteRollback: Sendable {
    /// The number of the revision that is active on this node.
    package let revision: Int
    package let changed: Bool
    package var notes: [String]
    /// The names of the site's other nodes that serve that revision, and of those that do not yet.
    package private(set) var followed: [String] = []
    package private(set) var notFollowed: [String] = []

    init(_ local: LocalRollback) {
        revision = local.revision
        changed = local.changed
        notes = local.notes
    }

    /// Returns the neighbors that are up and are still to follow this node.
    static func awaited(_ name: String, in snapshot: NeighborExchange.Snapshot) -> [NodeID] {
        let own = snapshot.own.state.rollouts[name]?.standing
        let awaited = snapshot.neighbors.filter { _, state in
            guard let entry = state.rollouts[name] else { return true }
            guard let standing = entry.standing else { return entry.isTargeted }
            return !standing.isServed || standing.active != own?.active || standing.rollback != own?.rollback
        }
        return awaited.map(\.member.node)
    }

    /// - Parameter enrolled: the nodes of an enrolled site other than this one.
    mutating func addNodes(
        for name: String, in snapshot: NeighborExchange.Snapshot, enrolled: [SiteRecord.Node]?
    ) {
        let awaited = Self.awaited(name, in: snapshot)
        for member in snapshot.own.members {
            guard let peer = snapshot.peers[member.node], peer.answer != .otherSite else { continue }
            let condition = enrolled == nil && peer.state == nil ? "if it belongs to this site, " : ""
            if peer.answer == .unsupported {
                add(member.name, "runs an earlier release; \(condition)run the command there too")
            } else if peer.state == nil {
                add(member.name, "is unreachable; \(condition)\(Self.later)")
            } else if awaited.contains(member.node) {
                add(member.name, "has not followed yet; see edgenode status and the log there")
            } else if peer.state?.rollouts[name]?.isTargeted == true {
                followed.append(member.name)
            }
        }
        let members = Set(snapshot.own.members.map { "\($0.node)" })
        for node in enrolled ?? [] where !members.contains(node.key) {
            add(node.name, "is unreachable; \(Self.later)")
        }
        followed.sort()
        notFollowed.sort()
    }

    private static let later = "it follows when it reaches another node of the site or the head office"

    private mutating func add(_ node: String, _ reason: String) {
        notFollowed.append(node)
        notes.append("\(node) \(reason)")
    }
}
