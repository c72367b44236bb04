import ChunkStore
import FleetModel
import FleetPlan
import OCI
import Prefetch
import Support

/// Changes the records, holds and tags of a node's rollouts, which the workers of all rollouts share.
///
/// Tags move only under one lock, and only to what the saved records say at that moment. The order in which the workers
/// switch them therefore does not matter.
struct RolloutStore {
    /// The result of a switch for one rollout.
    struct Switch {
        let standing: SharedTags.Standing
        /// Set if the rollout's own tags have not moved, because this manifest is not stored.
        let missingManifest: ReferenceName?

        func requireSuccess() throws {
            guard let missingManifest else { return }
            throw ContentFailure(.notFound, "\(missingManifest) is no longer stored")
        }
    }

    let environment: FleetEnvironment
    let records: SiteRecords

    private var prefetcher: Prefetcher { environment.prefetcher }
    private var store: ChunkStore { prefetcher.store }

    // MARK: records

    func save(_ record: InstalledRollout?, for name: String) async throws {
        let isSwitch = record?.active != records.records.value[name]?.active
        // The record must not outlast a small file of its revision in a power cut.
        await store.commitPendingWrites()
        try await records.set(record, for: name)
        if isSwitch { records.setIncomingLimits(nil, for: name) }
    }

    func giveUp(_ revisions: [Rollout]) async throws {
        for name in Set(revisions.map(\.name)).sorted() {
            let before = records.records.value[name]?.contents ?? []
            try await records.update(name) { $0?.releasing(revisions) }
            let kept = records.records.value[name]?.contents ?? []
            if kept.isEmpty { try await switchTags(of: before, for: name) }
            try await hold(kept, pending: records.pendingContents.value[name], for: name)
        }
    }

    // MARK: holds

    func hold(_ installed: [Rollout.Content], pending: Rollout.Content?, for name: String) async throws {
        records.pendingContents.update { $0[name] = pending }
        let all = installed + [pending].compactMap(\.self)
        let tags = try installed.flatMap { try $0.tags(prefetcher).keys.map(\.text) }
        try await environment.node.pins.set(
            Set(tags + all.flatMap { try $0.pins(prefetcher) }),
            tags: try prefetcher.tagNames(of: all.flatMap(\.imageReferences)), for: .rollout(name))
    }

    /// Returns the bytes that become free by giving up the first group, the first two, and so on. Other pins of the same
    /// content are not taken into account.
    func gains(ofGivingUp groups: [[Rollout]], for incoming: Rollout) async throws -> [Int64] {
        var kept = records.records.value.values.flatMap(\.revisions)
        let before = try await storedBytes(of: kept + [incoming])
        // A deduplicated revision frees less than its size, and must not be given up in vain.
        let savings = try await prefetcher.store.pinnedSavings()
        var gains: [Int64] = []
        for group in groups {
            kept.removeAll { revision in group.contains { $0.name == revision.name && $0.id == revision.id } }
            gains.append(max(0, before - savings - (try await storedBytes(of: kept + [incoming]))))
        }
        return gains
    }

    private func storedBytes(of revisions: [Rollout]) async throws -> Int64 {
        var content = Rollout.Content()
        content.images = Array(Set(revisions.flatMap(\.content.images)))
        content.files = Array(Set(revisions.flatMap(\.content.files)))
        var allPlatforms = prefetcher
        allPlatforms.platforms = []
        let survey = try await allPlatforms.examine(content.imageReferences, content.moduleFiles())
        return survey.totalBytes - survey.neededBytes
    }

    // MARK: tags

    /// Returns the claims on the tags that these contents name, by the tag's name in the store.
    func sharedTags(of contents: [Rollout.Content], activating incoming: Rollout? = nil) -> SharedTags {
        let wanted = Set(contents.flatMap(\.images).compactMap(\.tag))
        return SharedTags(records.records.value, activating: incoming) { image in
            guard let tag = image.tag, wanted.contains(tag) else { return nil }
            return (try? image.tagTarget(prefetcher))?.tag.text
        }
    }

    /// Points the tags that these contents name at their winners, in one transaction.
    @discardableResult
    func switchTags(of contents: [Rollout.Content], activating incoming: Rollout? = nil, for name: String)
        async throws -> Switch
    {
        try await records.tagLock.locked {
            // Clients can pull the revision as soon as its tags have moved.
            await environment.watchPulls(of: name, records.records.value[name], isNew: true)
            var moves = try await moves(of: contents, activating: incoming)
            if moves.moved.keys.contains(where: { $0 != name }) {
                // The winner of a shared tag may have saved its record, and not switched its other tags yet.
                let active = records.records.value.values.map(\.active.content)
                moves = try await self.moves(of: contents + active, activating: incoming)
            }
            // A revision's tags move together or not at all.
            let references = moves.moved.filter { moves.missing[$0.key] == nil }.flatMap(\.value)
            if !references.isEmpty { try await store.setReferences(references, evenIfFull: true) }
            return Switch(standing: moves.shared.standing(of: name), missingManifest: moves.missing[name])
        }
    }

    /// The tags that do not point to their winners, and a manifest that a winner lacks. Both are by the winner's name.
    private struct Moves {
        let shared: SharedTags
        var moved: [String: [Reference]] = [:]
        var missing: [String: ReferenceName] = [:]
    }

    private func moves(of contents: [Rollout.Content], activating incoming: Rollout?) async throws -> Moves {
        var moves = Moves(shared: sharedTags(of: contents, activating: incoming))
        for tag in Set(try contents.flatMap { try $0.tags(prefetcher).keys }) {
            guard let winner = moves.shared.winner(of: tag.text),
                let target = try winner.image.tagTarget(prefetcher)
            else { continue }
            guard let manifest = try await store.peekReference(target.link) else {
                moves.missing[winner.rollout] = target.link
                continue
            }
            let current = try await store.peekReference(tag)
            guard current?.digest != manifest.digest || current?.access != manifest.access else { continue }
            moves.moved[winner.rollout, default: []].append(Self.reference(tag, to: manifest))
        }
        return moves
    }

    private static func reference(_ tag: ReferenceName, to manifest: Reference) -> Reference {
        var reference = manifest
        reference.name = tag
        // This origin keeps the node from telling its peers that the upstream has this tag.
        reference.origin = .imported
        reference.verified = .notApplicable
        reference.learned = .now
        reference.checked = .now
        return reference
    }
}
