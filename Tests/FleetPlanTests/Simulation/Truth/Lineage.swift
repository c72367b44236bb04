import FleetModel

/// The revisions that have led to one signed list, and what has become of each. The simulation derives this from the
/// operator's commands, independently of the head office's records.
struct Lineage {
    struct Revision {
        let id: UInt64
        let content: Rollout.Content
        /// The true time of the command.
        let created: Int64
        var isReleased: Bool
        /// Whether it was replaced before its release, or rolled back.
        var isAbandoned = false
        let isRollback: Bool

        var isGood: Bool { isReleased && !isAbandoned }
    }

    /// Oldest first.
    private(set) var revisions: [Revision] = []

    subscript(id: UInt64) -> Revision? { revisions.last { $0.id == id } }

    /// The content to which `rollout rollback` at the head office must return. Nil if there is none that it must still
    /// have: it may forget a release once two others have followed it.
    var rollbackTarget: Rollout.Content? {
        guard let newest = revisions.last, !newest.isRollback else { return nil }
        guard let target = revisions.last(where: { $0.isGood && $0.content != newest.content }) else {
            return nil
        }
        let later = revisions.filter { $0.id > target.id && $0.isReleased && $0.content != target.content }
        return later.allSatisfy { $0.content == later.first?.content } ? target.content : nil
    }

    mutating func create(_ list: Rollout, at time: Int64) { append(list, isRollback: false, at: time) }

    mutating func promote() { revisions[revisions.count - 1].isReleased = true }

    /// Abandons all that has followed the last revision with the content of `list`.
    mutating func rollBack(with list: Rollout, at time: Int64) {
        let restored = revisions.lastIndex { $0.isGood && $0.content == list.content } ?? -1
        for index in revisions.indices where index > restored { revisions[index].isAbandoned = true }
        append(list, isRollback: true, at: time)
    }

    private mutating func append(_ list: Rollout, isRollback: Bool, at time: Int64) {
        if revisions.last?.isReleased == false { revisions[revisions.count - 1].isAbandoned = true }
        let isReleased = list.delivery.canaries.isEmpty
        revisions.append(
            Revision(
                id: list.id, content: list.content, created: time, isReleased: isReleased,
                isRollback: isRollback))
    }
}

/// The lineage of every list that the head office has ever signed, including those that a restore has lost.
final class ReleaseHistory {
    /// How often an operator has asked to retry the programs of each rollout.
    var retries: [String: Int] = [:]
    private var lineages: [String: [UInt64: Lineage]] = [:]

    subscript(list: Rollout?) -> Lineage {
        get { list.flatMap { lineages[$0.name]?[$0.serial] } ?? Lineage() }
        set { if let list { lineages[list.name, default: [:]][list.serial] = newValue } }
    }

    /// The revision with this `id` in any of the rollout's lists, as a released one if it ever was.
    func revision(_ id: UInt64, of name: String) -> Lineage.Revision? {
        let found = lineages[name]?.values.compactMap { $0[id] } ?? []
        return found.first(where: \.isReleased) ?? found.first
    }
}
