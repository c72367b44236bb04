import FleetModel

/// What a head office keeps of one of its rollouts, besides the signed list.
package struct PublishedRollout: Codable, Sendable {
    private static let historyLimit = 3

    package internal(set) var draft: RolloutDraft
    /// The revisions to which a rollback can return, oldest first, and then the current one. Their content is held.
    package private(set) var history: [Rollout] = []
    /// The revisions in `history` that were rolled back, or replaced before they had passed their canaries.
    private(set) var withdrawn: Set<Int> = []
    /// The recent revisions for `rollout history`, oldest first. Nil in a file of release 0.3.0.
    var log: [RolloutHistory.Revision]?
    /// The number of changes to the draft that created no revision. A record that was rebuilt from a site's list
    /// has -1, so that a peer's original wins.
    package internal(set) var edits: Int?

    /// Makes `rollout` the current revision, and drops those that a rollback no longer needs.
    mutating func append(_ rollout: Rollout, after current: Rollout?) {
        // Of the rollbacks only the current one is kept, since the revisions that they restore have the same content.
        // After a restore, that revision may be lost, and the rollback then takes its place.
        let contents = history.filter { $0.restores == nil }.map(\.content)
        history.removeAll { $0.restores != nil && contents.contains($0.content) }
        for index in history.indices { history[index].restores = nil }
        if let current, !current.promoted { withdrawn.insert(current.revision) }
        if let restored = rollout.restores {
            withdrawn.formUnion(history.map(\.revision).filter { $0 > restored })
            withdrawn.remove(restored)
        }
        while history.count > Self.historyLimit - (rollout.restores == nil ? 1 : 0) {
            history.remove(at: leastNeededPosition(before: rollout))
        }
        withdrawn.formIntersection(history.map(\.revision))
        history.append(rollout)
    }

    /// A withdrawn revision goes first, and then one whose content a later release repeats. Revisions that change only
    /// the sites or the window therefore never displace the content to which a rollback returns.
    private func leastNeededPosition(before next: Rollout) -> Int {
        if let position = history.firstIndex(where: { withdrawn.contains($0.revision) }) { return position }
        let releases = next.promoted ? history + [next] : history
        let repeated = history.firstIndex { old in
            releases.contains { $0.id > old.id && $0.content == old.content }
        }
        return repeated ?? 0
    }

    func restorable(before current: Rollout) -> [Rollout] {
        history.filter { $0.restores == nil && $0.id < current.id }
    }
}

extension RolloutHistory {
    /// - Parameter record: nil if another node has created the rollout. Only the revisions in its list are then known.
    package init(of current: Rollout, _ record: PublishedRollout?) {
        let restorable = record?.restorable(before: current) ?? []
        self.init(name: current.name, revisions: record?.log ?? [], restorable: restorable.map(\.revision))
        if revisions.isEmpty {
            for var old in restorable {
                old.promoted = old.promoted || record?.withdrawn.contains(old.revision) == false
                self.record(old)
            }
        }
        if let released = current.releasedRevision, released.id >= revisions.last?.id ?? 0 {
            self.record(released)
        }
        self.record(current)
        revisions[revisions.count - 1].canarySeconds = record?.draft.canarySeconds(of: current)
    }
}
