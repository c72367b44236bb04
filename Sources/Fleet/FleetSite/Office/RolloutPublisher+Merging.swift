import ChunkStore
import FleetModel
import Gossip
import Logging
import OCI
import Prefetch
import Support

/// Merges the revisions that another head office node has created, or that this node has lost and a site has returned.
extension RolloutPublisher {
    /// The version of each list that this node has signed, including removals.
    var versions: [String: RolloutVersion] {
        library.lists.value.filter { $1.signer == key.id }.mapValues {
            RolloutVersion($0, records[$0.rollout.name])
        }
    }

    func replica(of name: String) async throws -> RolloutReplica {
        try await lock.locked { @Sendable in
            guard let signed = self.library.lists.value[name], signed.signer == self.key.id else {
                throw CommandFailure(.usage, "no such rollout")
            }
            return RolloutReplica(rollout: signed.rollout, record: await self.records[name])
        }
    }

    func merge(_ replica: RolloutReplica) async throws {
        try await lock.locked { @Sendable in try await self.adopt(replica) }
    }

    private func adopt(_ replica: RolloutReplica) async throws {
        let (signed, name) = (try SignedRollout(replica.rollout, key: key), replica.rollout.name)
        if let version = versions[name], version >= RolloutVersion(signed, replica.record) { return }
        if let current = own(name), let record = replica.record {
            if let next = replica.rollout.renumbered(after: current) {
                try await sign(next, draft: record.draft, author: record.log?.last?.author)
                return reportConflict(of: current, with: next)
            }
            if record.log?.contains(where: { $0.revision == current.revision && $0.id != current.id }) == true
            {
                reportConflict(of: current, with: replica.rollout)
            }
        }
        let before = records[name]
        try await save(replica.record, for: name)
        do { try await library.add(signed, replacesSameSerial: true) } catch {
            try await save(before, for: name)
            throw error
        }
        refreshFailures[name] = nil
    }

    private func reportConflict(of replaced: Rollout, with winner: Rollout) {
        logger.critical(
            "rollout \(winner.name) has two revisions \(replaced.revision), from head office nodes that were disconnected or restored; the later change is revision \(winner.revision): check edgenode rollout history \(winner.name)"
        )
    }

    /// Makes a list that this head office has signed and lost the current one again.
    func recover(_ rollout: Rollout) async throws {
        try await lock.locked { @Sendable in try await self.reinstate(rollout) }
    }

    private func reinstate(_ lost: Rollout) async throws {
        let (name, current) = (lost.name, own(lost.name))
        guard lost.serial > library.lists.value[name]?.rollout.serial ?? 0 else { return }
        if lost.removed { return try await adopt(RolloutReplica(rollout: lost)) }
        // Sites do not know the draft, so the revision is neither refreshed nor promoted automatically.
        var draft = RolloutDraft()
        (draft.delivery, draft.canarySeconds) = (lost.delivery, RolloutDraft.manualPromotion)
        if let current, let next = lost.renumbered(after: current) {
            try await sign(next, draft: draft, author: nil)
            return reportConflict(of: current, with: next)
        }
        var record = records[name] ?? Record(draft: draft, history: [])
        var (log, last) = (history(of: name) ?? RolloutHistory(name: name), current)
        for revision in [lost.releasedRevision, lost].compactMap(\.self) where revision.id >= last?.id ?? 0 {
            if revision.id != last?.id {
                record.append(revision, after: last)
                record.draft = draft
            }
            log.record(revision)
            last = revision
        }
        (record.log, record.edits) = (log.revisions, -1)
        try await adopt(RolloutReplica(rollout: lost, record: record))
        guard lost.id != current?.id else { return }
        let missing = try await missingImages(of: lost.namedContent).prefix(5).joined(separator: ", ")
        logger.critical(
            "recovered revision \(lost.revision) of rollout \(name) from a site; \(missing.isEmpty ? "" : "push its lost images again (\(missing)), and ")repeat edgenode rollout create if it had --refresh or --canary"
        )
    }

    private func missingImages(of content: Rollout.Content) async throws -> [String] {
        let prefetcher = environment.value.prefetcher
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

extension Rollout {
    /// Returns this revision with new numbers if sites could confuse it with `other`, an earlier one that its author did
    /// not know. Otherwise returns nil.
    fileprivate func renumbered(after other: Rollout) -> Rollout? {
        let isSame =
            (id, revision, content, delivery) == (other.id, other.revision, other.content, other.delivery)
        guard !removed, !isSame, revision <= other.revision || id <= other.serial else { return nil }
        var next = self
        (next.revision, next.serial, next.id) = (max(revision, other.revision) + 1, serial + 1, serial + 1)
        if !promoted, let release = other.releasedRevision, release.id > releasedRevision?.id ?? 0 {
            next.released = Release(release)
        }
        return next
    }
}
