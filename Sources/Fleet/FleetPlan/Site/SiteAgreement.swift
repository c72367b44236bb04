import FleetModel

/// Merges the records of a site's other nodes and of the head office into a node's record of one rollout
/// (docs/fleet/reference/rollouts.md, "The record of a site"). It does no I/O and reads no clock.
///
/// A rollback holds until a node that knows of it ends it, so neither a list nor an earlier decision can undo it, whatever
/// the clocks say. Of several that hold, the greatest wins. Nodes that repeat the merge all reach the same result.
package struct SiteAgreement: Sendable {
    package enum Step: Sendable, Equatable {
        /// The record needs no change.
        case keep
        /// Get the signed revision with this `id` from a neighbor or the head office, and merge again.
        case fetch(revision: UInt64)
        /// Save the record while no attempt runs. The next attempt fetches the active revision and switches the tags.
        case save(InstalledRollout)
    }

    private struct Rollback {
        let id: SiteRelease.Order
        /// The `id` of the revision that it returns to.
        let target: UInt64
    }

    private let list: Rollout
    private let installed: InstalledRollout?
    private let site: SiteIdentity
    private let others: [ReleaseRecord]
    private let revisions: [Rollout]

    /// - Parameters:
    ///   - list: the node's newest signed list.
    ///   - neighbors: the entries of the site's other nodes that are up, and that of the head office.
    ///   - fetched: the results of earlier `fetch` steps.
    package init(
        _ list: Rollout, installed: InstalledRollout?, site: SiteIdentity, neighbors: [NeighborState.Entry],
        fetched: [Rollout] = []
    ) {
        self.list = list
        self.installed = installed
        self.site = site
        others = neighbors.standings(upTo: list)
        revisions = (installed?.revisions ?? []) + [list, list.releasedRevision].compactMap(\.self) + fetched
    }

    package var step: Step {
        guard list.targets(site) else { return .keep }
        let standings = others + [installed?.standing(isServed: true)].compactMap(\.self)
        var ended = standings.flatMap(\.ended)
        var rollbacks = standings.compactMap { standing in
            standing.rollback.map { Rollback(id: $0, target: standing.active) }
        }
        rollbacks.removeAll { ended.contains($0.id) }
        rollbacks.sort { ($0.id, $0.target) > ($1.id, $1.target) }

        for rollback in rollbacks {
            let losers = rollbacks.map(\.id).filter { $0 != rollback.id }
            if let installed, installed.siteRollback == rollback.id, installed.active.id == rollback.target {
                return finish(installed, ending: ended + losers)
            }
            guard let rejected = revision(rollback.id.newest) else {
                return .fetch(revision: rollback.id.newest)
            }
            if hasActivatedOtherContent(after: rejected) {
                ended.append(rollback.id)
                continue
            }
            guard let target = revision(rollback.target) else { return .fetch(revision: rollback.target) }
            guard target.id <= rejected.id, target.content != rejected.content else { continue }
            var record = InstalledRollout(returningTo: target, rejecting: rejected.content, after: installed)
            record.rollbacks = record.rollbacks ?? RollbackLog()
            record.rollbacks?.current = rollback.id
            return finish(record, ending: ended + losers)
        }
        guard let installed else { return .keep }
        return finish(undoing(installed, ifAmong: ended), ending: ended)
    }

    /// The `id` of the newest revision that another node serves and this one has missed, for `SiteView.leadingRevision`.
    ///
    /// A new machine that has ignored the window must not switch the whole site, so only other new machines follow it.
    package var leadingRevision: UInt64? {
        let leaders = others.filter {
            $0.isServed && $0.rollback == nil && ($0.isFirstInstall != true || installed == nil)
        }
        return leaders.map(\.active).filter { $0 > installed?.active.id ?? 0 }.max()
    }

    /// Whether the merge, or the search for the leading revision, may still change what the node installs.
    package func isPending(leading: Rollout?) -> Bool {
        step != .keep || leadingRevision.map { $0 != leading?.id } == true
    }

    private func revision(_ id: UInt64) -> Rollout? { revisions.first { $0.id == id } }

    private func hasActivatedOtherContent(after rejected: Rollout) -> Bool {
        installed?.revisions.contains { $0.id > rejected.id && $0.content != rejected.content } ?? false
    }

    /// A rollback that other content has ended must not bring the rejected build back while that content is on its way.
    /// The node therefore accepts the build again only if it is the newest one, or if a neighbor has returned to it.
    private func undoing(_ installed: InstalledRollout, ifAmong ended: [SiteRelease.Order])
        -> InstalledRollout
    {
        guard let current = installed.rollbacks?.current, ended.contains(current) else { return installed }
        let atNeighbors = others.filter { $0.ended.contains(current) }.compactMap { revision($0.active) }
        guard let accepted = ([list] + atNeighbors).first(where: { $0.content == installed.rejected }) else {
            return installed
        }
        var record = installed
        do { try record.rollBack(from: accepted, to: accepted.revision) } catch { return installed }
        return record
    }

    private func finish(_ changed: InstalledRollout, ending ended: [SiteRelease.Order]) -> Step {
        var record = changed
        if !ended.isEmpty {
            record.rollbacks = record.rollbacks ?? RollbackLog()
            record.rollbacks?.end(ended)
        }
        let order = order(of: record)
        if order != record.order { record.lastRollback = order }
        return record == installed ? .keep : .save(record)
    }

    /// Client nodes follow the greatest order, so it grows with each change, and is the same for the same revision.
    private func order(of record: InstalledRollout) -> SiteRelease.Order {
        let own = max(record.order, installed?.order ?? record.order)
        let shared = others.filter { $0.active == record.active.id }.map(\.order).max() ?? own
        if shared > own { return shared }
        guard let installed, installed.active.id != record.active.id else { return own }
        return SiteRelease.Order(newest: own.newest, time: max(own.time, shared.time) + 1)
    }
}
