import FleetModel
import Support

/// The rollbacks of one rollout at the site, as far as a node knows them. Each is named by the revision that it rejects
/// and by its time.
struct RollbackLog: Codable, Sendable, Equatable {
    /// The last one that this node has made or followed.
    var current: SiteRelease.Order?
    /// In ascending order.
    private(set) var ended: [SiteRelease.Order] = []

    mutating func end(_ rollbacks: [SiteRelease.Order]) {
        ended = Set(ended + rollbacks).sorted().suffix(ReleaseRecord.endedLimit)
    }
}

/// The record's part in the rollbacks that the nodes of a site share.
extension InstalledRollout {
    /// The rollback that keeps the active revision. Nil for one that was made with release 0.5.0, which stays on its node.
    package var siteRollback: SiteRelease.Order? {
        guard let rollbacks, let current = rollbacks.current, rejected != nil else { return nil }
        return active.id <= current.newest && !rollbacks.ended.contains(current) ? current : nil
    }

    /// The `id` of each revision whose signed list a neighbor may need in order to follow a rollback.
    package var sharedRevisions: [UInt64] { revisions.map(\.id) + [siteRollback?.newest].compactMap(\.self) }

    /// What the site's other nodes and the head office learn of this record.
    package func standing(isServed: Bool) -> ReleaseRecord {
        var log = rollbacks ?? RollbackLog()
        if siteRollback == nil, let current = log.current { log.end([current]) }
        var standing = ReleaseRecord(active: active, order: order)
        standing.isServed = isServed
        standing.isFirstInstall = isFirstInstall
        standing.rollback = siteRollback
        standing.ended = log.ended
        return standing
    }

    /// The record for a report, which has room for few ended rollbacks. Those that the head office still keeps go first.
    /// - Parameter kept: the records in the last replies.
    package func report(to kept: [ReleaseRecord]) -> ReleaseRecord {
        var record = standing(isServed: true)
        let outdated = record.ended.filter { ended in kept.contains { $0.rollback == ended } }
        if !outdated.isEmpty { record.ended = outdated }
        return record
    }

    /// Performs an operator's `rollout rollback` for the whole site. Repeating it changes nothing.
    /// - Parameters:
    ///   - time: in seconds since 1970.
    ///   - neighbors: the entries of the site's other nodes, whose rollbacks this decision replaces.
    package mutating func rollBackSite(
        from newest: Rollout, to revision: Int?, at time: Int64, neighbors: [NeighborState.Entry]
    ) throws(CommandFailure) {
        let before = self
        try rollBack(from: newest, to: revision)
        let others = neighbors.standings(upTo: newest)
        let ended = (others + [standing(isServed: true)]).flatMap(\.ended)
        let isShared =
            rejected == newest.content
            ? siteRollback.map { !ended.contains($0) } ?? false
            : others.compactMap(\.rollback).allSatisfy(ended.contains)
        guard self != before || !isShared else { return }
        noteRollback(from: newest, at: time, replacing: others)
    }

    /// Notes that `rollBack` has changed the record, so that the site's other nodes and its client nodes follow it.
    /// - Parameter time: in seconds since 1970. The decision follows all known ones even if the clock is behind.
    package mutating func noteRollback(
        from newest: Rollout, at time: Int64, replacing others: [ReleaseRecord] = []
    ) {
        let standings = others + [standing(isServed: true)]
        let known = standings.flatMap { $0.ended + [$0.rollback].compactMap(\.self) }
        let latest = (known + standings.map(\.order)).map(\.time).max() ?? 0
        let later = max(time, latest + 1)
        lastRollback = SiteRelease.Order(newest: max(newest.id, order.newest), time: later)
        var log = RollbackLog()
        log.end(known)
        if rejected == newest.content {
            log.current = SiteRelease.Order(newest: newest.id, time: later)
        } else if rejected != nil {
            // The ended rollback has rejected earlier content, which this node must accept again when the others do.
            log.current = rollbacks?.current
        }
        rollbacks = log
    }
}

extension [NeighborState.Entry] {
    /// Leaves out the nodes that have a newer list, whose decisions make sense only with that list.
    func standings(upTo list: Rollout) -> [ReleaseRecord] {
        filter { $0.serial <= list.serial }.compactMap(\.standing).filter { $0.isCovered(by: list) }
    }
}
