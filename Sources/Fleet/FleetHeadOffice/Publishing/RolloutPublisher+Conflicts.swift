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
        noted.notes += conflicts(among: others + [next], at: knownSites).notes(on: next.name)
        return noted
    }

    /// Returns a note on each tag that the rollouts of these sites name at different digests.
    nonisolated func conflictNotes(at sites: [SiteIdentity]) -> [String] {
        conflicts(among: lists.values.map(\.rollout), at: sites).notes()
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
