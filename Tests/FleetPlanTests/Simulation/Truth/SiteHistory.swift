import FleetModel

/// The rollbacks that operators have made at one site, and the programs that have not succeeded there at once.
final class SiteHistory {
    struct Rollback {
        let rejected: Rollout.Content
        /// The `id` of the newest revision that the operator's node knew.
        let newest: UInt64
        /// False if the site may rightly have lost or overruled it, as when its machine was replaced before it had reported.
        var isBinding: Bool
        /// Whether the head office has heard of it.
        var isKept: Bool { keptTarget != nil }
        /// The `id` of the revision to which it returns, as the head office has heard it.
        var keptTarget: UInt64?
        /// Whether a machine was replaced since, so that only the head office may know of it.
        var hasOutlastedMachine = false
    }

    /// The rollbacks that are or may be in force, by the rollout's name.
    private(set) var rollbacks: [String: Rollback] = [:]
    /// The builds that some machine has had a reason to distrust. Whether another one knows that depends on timing.
    var suspects: Set<BuildSet> = []
    /// The `id` of the newest revision that any node has activated.
    private var newestActivated: [String: UInt64] = [:]
    private var activated: [String: Set<UInt64>] = [:]
    /// The builds that any node has ever had active.
    private(set) var releasedBuilds = BuildSet()
    /// The newest list at each rollback and undo.
    private(set) var rejectedLists: [Rollout] = []

    func wasEverRolledBack(_ name: String) -> Bool { rejectedLists.contains { $0.name == name } }

    /// Whether an operator has made a decision here that took this revision into account.
    func hasChosen(_ revision: Rollout) -> Bool {
        rejectedLists.contains { $0.name == revision.name && $0.id >= revision.id }
    }

    /// - Parameter hasAllNodes: if not, a node that is off may know of a rollback that competes with this one.
    func noteRollback(from newest: Rollout, leaving active: Rollout, hasAllNodes: Bool) {
        let name = newest.name
        let isFirst = !wasEverRolledBack(name)
        rejectedLists.append(newest)
        let isBehind = newest.id < newestActivated[name] ?? 0
        rollbacks[name] = Rollback(
            rejected: newest.content, newest: newest.id, isBinding: !isBehind && (hasAllNodes || isFirst))
        suspects.formUnion([newest.content.builds, active.content.builds])
    }

    func noteUndo(returningTo newest: Rollout, hasAllNodes: Bool) {
        rejectedLists.append(newest)
        if hasAllNodes { rollbacks[newest.name] = nil } else { doubtRollback(of: newest.name) }
    }

    func doubtRollback(of name: String) { rollbacks[name]?.isBinding = false }

    func noteKept(_ name: String, target: UInt64) { rollbacks[name]?.keptTarget = target }

    /// The head office was restored or no longer holds the target, or the rollout has stopped targeting the site.
    func noteForgotten(_ name: String) {
        rollbacks[name]?.keptTarget = nil
        if rollbacks[name]?.hasOutlastedMachine == true { doubtRollback(of: name) }
    }

    func noteReplacedMachine() {
        for (name, rollback) in rollbacks {
            if rollback.isKept {
                rollbacks[name]?.hasOutlastedMachine = true
            } else {
                doubtRollback(of: name)
            }
        }
    }

    func wasActivated(_ id: UInt64, of name: String) -> Bool { activated[name]?.contains(id) == true }

    /// A revision with other content ends a rollback.
    func noteActivation(of revision: Rollout) {
        let name = revision.name
        activated[name, default: []].insert(revision.id)
        releasedBuilds += revision.content.builds
        newestActivated[name] = max(revision.id, newestActivated[name] ?? 0)
        guard let rollback = rollbacks[name], revision.id > rollback.newest else { return }
        if revision.content != rollback.rejected { rollbacks[name] = nil }
    }
}
