import FleetModel
import FleetPlan
import FleetSite
import Prefetch

extension RolloutPublisher {
    /// Adds a note on each tag that the result of a change shares with another rollout at a different digest.
    nonisolated func namingWinners(_ change: HeadOfficePlan.Change, of plan: HeadOfficePlan)
        -> HeadOfficePlan.Change
    {
        guard let next = change.list ?? plan.current else { return change }
        let others = lists.values.map(\.rollout).filter { $0.name != next.name }
        var noted = change
        noted.notes += notes(among: others + [next], at: knownSites, on: next.name)
        return noted
    }

    /// Returns a note on each tag that the rollouts of these sites name at different digests.
    nonisolated func conflictNotes(at sites: [SiteIdentity]) -> [String] {
        notes(among: lists.values.map(\.rollout), at: sites, on: nil)
    }

    /// - Parameter changed: limits the notes to this rollout.
    private nonisolated func notes(among rollouts: [Rollout], at sites: [SiteIdentity], on changed: String?)
        -> [String]
    {
        let rollbacks = siteRollbacks
        let groups = Dictionary(grouping: sites) { rollbacks[$0.name] ?? [:] }
        return groups.flatMap { active, sites in
            let effective = rollouts.map { restored(active[$0.name], in: $0) ?? $0 }
            return conflicts(among: effective, at: sites).notes(on: changed)
        }.sorted()
    }

    /// By site and rollout: the number of the revision to which an operator has rolled the site back.
    private nonisolated var siteRollbacks: [String: [String: Int]] {
        var rollbacks: [String: [String: Int]] = [:]
        for row in table.value.acceptedRows(of: environment.inventory) {
            let report = row.signed.report
            for (name, entry) in report.rollouts where entry.progress.state == .rolledBack {
                rollbacks[report.site.name, default: [:]][name] = entry.progress.activeRevision
            }
        }
        return rollbacks
    }

    /// Returns the list as a site with that rollback serves it, or nil if the list has other content, which ends the rollback.
    private nonisolated func restored(_ number: Int?, in list: Rollout) -> Rollout? {
        guard let number, lists[list.name]?.rollout.content == list.content,
            let revision = history(of: list.name)?.revisions.first(where: { $0.revision == number })
        else { return nil }
        var served = list
        served.content.images = revision.images
        served.restores = number
        return served
    }

    /// The sites of the site list, and the others whose reports count.
    private nonisolated var knownSites: [SiteIdentity] {
        let inventory = environment.inventory
        let listed = inventory.sites.values.map { SiteIdentity(name: $0.name, labels: $0.labels) }
        let reported = table.value.acceptedRows(of: inventory).filter {
            inventory.site(ofNode: "\($0.signed.node)") == nil
        }
        return listed + reported.map(\.signed.report.site)
    }

    private nonisolated func conflicts(among rollouts: [Rollout], at sites: [SiteIdentity]) -> TagConflicts {
        let prefetcher = environment.prefetcher
        return TagConflicts(among: rollouts, at: sites) { image in
            guard let tag = image.tag else { return nil }
            let stored = image.reference.flatMap { try? prefetcher.storedRepository(of: $0) }
            return (stored.map { "\($0)" } ?? image.repository) + ":\(tag)"
        }
    }
}
