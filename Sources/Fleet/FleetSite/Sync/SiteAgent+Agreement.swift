import FleetModel
import FleetPlan
import Support

/// The agent's access to the records of the site's other nodes and of the head office.
struct OtherRecords: Sendable {
    /// Returns the entries for a rollout's name.
    var entries: @Sendable (String) -> [NeighborState.Entry] = { _ in [] }
    var requestMerge: @Sendable () -> Void = {}
}

/// What follows from a failed merge of those records.
enum MergeFailure: Sendable {
    /// The worker keeps waiting, because the head office is unreachable and nothing could be installed anyway.
    case awaitsLink
    /// The worker goes on with this node's own record.
    case final
}

/// Keeps a worker from installing a list before the records of the site's other machines are merged.
extension SiteAgent {
    /// Whether a neighbor or the head office has a record of the rollout.
    nonisolated func hasOtherRecords(of name: String) -> Bool {
        others.value.entries(name).contains { $0.standing != nil }
    }

    /// Without this, a new machine would start to install the build that its site has rolled back.
    nonisolated func waitForAgreement(on list: Rollout) async throws {
        guard awaitsAgreement(on: list) else { return }
        others.value.requestMerge()
        try await mergeFailures.wait { $0[list.name] == .final || !awaitsAgreement(on: list) }
    }

    private nonisolated func awaitsAgreement(on list: Rollout) -> Bool {
        let entries = others.value.entries(list.name)
        guard !entries.isEmpty, list.targets(environment.value.site) else { return false }
        return SiteAgreement(
            list, installed: record(of: list.name), site: environment.value.site, neighbors: entries
        ).isPending(leading: leadingRevisions.value[list.name])
    }
}
