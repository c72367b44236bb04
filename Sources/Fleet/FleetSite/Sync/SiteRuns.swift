import FleetPlan
import Gossip
import Support

/// Collects how the programs have fared on all machines of the site. A node without a runner needs that too, in order to
/// hold the same last good release as the others.
final class SiteRuns: Sendable {
    private let ledger: RunLedger
    /// By node, and then by rollout.
    private let ofNeighbors = Watched<[NodeID: [String: RunResults]]>([:])

    init(_ ledger: RunLedger) { self.ledger = ledger }

    func results(of name: String) -> RunResults {
        var results = ledger.results(of: name)
        for others in ofNeighbors.value.values { results.add(others[name] ?? [:]) }
        return results
    }

    /// What the site's other nodes learn. It repeats nothing of theirs that can still change.
    func sharedResults(of name: String) -> RunResults {
        guard let record = ledger.records.records.value[name] else { return [:] }
        var results = ledger.results(of: name)
        results.add(record.finalRuns)
        let held = record.revisions.map(\.revision)
        return results.filter { held.contains($0.key) }
    }

    /// - Parameter results: the `sharedResults` of another node of the site, by rollout.
    func note(_ results: [String: RunResults], ofNeighbor neighbor: NodeID) {
        ofNeighbors.update { $0[neighbor] = results }
    }
}
