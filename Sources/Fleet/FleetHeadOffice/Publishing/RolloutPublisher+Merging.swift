import FleetModel
import FleetPlan
import FleetProblems
import FleetSite
import Gossip
import Logging
import OCI
import Prefetch
import Problems
import Support

/// Merges the revisions that another head office node has created, or that this node has lost and a site has returned.
extension RolloutPublisher {
    /// The version of each list that this node has signed, including removals.
    var versions: [String: RolloutVersion] {
        lists.filter { $1.signer == key.id }.mapValues { RolloutVersion($0, records[$0.rollout.name]) }
    }

    func replica(of name: String) async throws -> RolloutReplica {
        try await lock.locked { @Sendable [self] in
            guard let signed = lists[name], signed.signer == key.id else {
                throw CommandFailure(.usage, "no such rollout")
            }
            return RolloutReplica(rollout: signed.rollout, record: records[name])
        }
    }

    func merge(_ replica: RolloutReplica) async throws {
        try await lock.locked { @Sendable [self] in
            let name = replica.rollout.name
            let version = RolloutVersion(try SignedRollout(replica.rollout, key: key), replica.record)
            if let known = await versions[name], known >= version { return }
            try await adopt(plan(for: name).merge(replica.rollout, replica.record), as: name)
        }
    }

    /// Makes a list that this head office has signed and lost the current one again.
    func recover(_ lost: Rollout) async throws {
        try await lock.locked { @Sendable [self] in
            let plan = plan(for: lost.name)
            guard let change = plan.recover(lost) else { return }
            try await adopt(change, as: lost.name)
            guard change.list == lost, !lost.removed, lost.id != plan.current?.id else { return }
            let missing = try await missingImages(of: lost.namedContent)
            let event =
                missing.isEmpty
                ? Problem(.rolloutRecovered, subject: lost.name, ["revision": "\(lost.revision)"])
                : Problem(
                    .rolloutRecoveredWithoutImages, subject: lost.name,
                    ["revision": "\(lost.revision)", "images": missing.abbreviatedList(limit: 5)])
            logger.problems.record(event)
        }
    }

    private func adopt(_ change: HeadOfficePlan.Change, as name: String) async throws {
        try await commit(change, to: name, isMerge: true)
        refreshProblems[name] = nil
        if let conflict = change.conflict { logger.problems.record(conflict) }
    }

    private func missingImages(of content: Rollout.Content) async throws -> [String] {
        let prefetcher = environment.prefetcher
        var missing: [String] = []
        for image in content.imageReferences
        where try prefetcher.directory.canonical(image).upstream.hosted != nil {
            if (try? await prefetcher.resolve(image, revalidates: false)) == nil {
                missing.append("\(image)")
            }
        }
        return missing
    }
}
