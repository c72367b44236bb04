import ChunkStore
import HostedLog
import Hosting
import OCI
import RegistryCore
import Replication
import Retention
import Routing
import StatusReport
import Support

/// Deletes a tag, a manifest or a repository of hosted images for `edgenode rm` (docs/hosting/hosting.md).
struct HostedRemoval {
    private struct Plan: Sendable {
        var report = RemovalReport()
        var changes: [HostedChange] = []
        /// The manifests and blobs that the repository no longer needs.
        var released: [Digest] = []
    }

    private let content: ReplicatedContent
    private let repository: Repository
    /// Nil for the whole repository.
    private let key: HostedKey?

    private var group: HostedGroup { HostedGroup(repository) }

    /// - Returns: nil unless the target is in a hosted registry, or was pushed to one that is no longer configured.
    init?(_ target: ContentTarget, in content: ReplicatedContent) {
        switch target {
        case .repository(let named): (repository, key) = (named, nil)
        case .manifest(let named, .tag(let tag)):
            (repository, key) = (named, .tag(repository: "\(named)", tag.text))
        case .manifest(let named, .digest(let digest)):
            (repository, key) = (named, .manifest(repository: "\(named)", digest))
        case .module, .version: return nil
        }
        self.content = content
        guard content.tables.registry(of: group) != nil || content.hosted.read(exists) else { return nil }
    }

    private func exists(in state: LogState) -> Bool {
        key.map { state.exists($0) } ?? state.uses.isUsed(by: group)
    }

    /// Returns what `delete` would do, or nil if the target does not exist.
    func preview() async throws -> RemovalReport? {
        await content.replicator.catchUp(on: group)
        let (pins, tables) = (try await content.hosted.localPins(of: group), content.tables)
        return try content.hosted.read { try plan($0, pins, tables) }?.report
    }

    /// Deletes the target, unless the report has pins.
    /// - Returns: nil if the target does not exist.
    func delete(by user: String?) async throws -> RemovalReport? {
        let (pins, tables) = (try await content.hosted.localPins(of: group), content.tables)
        var applied: Plan?
        try await content.delete(in: group, by: user) { state in
            applied = try plan(state, pins, tables)
            return applied?.changes ?? []
        }
        guard let applied, applied.report.pins.isEmpty else { return applied?.report }
        if key == nil { await content.hosted.releaseUploads { $0.repository == group.description } }
        if tables.registry(of: group) == nil {
            // Garbage collection covers only the configured registries.
            var batch = RemovalBatch()
            batch.names = Set(applied.released.map { repository.referenceName(of: $0).text })
            batch.blobs = Set(applied.released)
            _ = try await content.store.remove(batch) { _ in true }
        }
        return applied.report
    }

    private func plan(_ state: LogState, _ localPins: [String], _ tables: HostedTables) throws -> Plan? {
        let (name, group) = (repository.description, group)
        let graph = RetentionGraph(name, keys: state.keys(in: group), in: state)
        let seeds = key.map { ([$0] + state.tagKeys(of: $0)).compactMap { graph.number(of: $0) } }
        let uploads = key == nil ? state.uploads.all.filter { $0.repository == name }.map(\.blob) : []
        guard !(seeds?.isEmpty ?? graph.nodes.isEmpty) || !uploads.isEmpty else { return nil }
        let (pins, registry) = (
            PinSet(localPins + state.pins(of: group)), tables.protectedRegistry(of: group, in: state)
        )
        try check(graph, in: state, tables)
        let deleted = graph.deletions(from: seeds ?? Array(graph.nodes.indices), isForced: true) { number in
            graph.nodes[number].tag.map { registry?.isImmutable(tag: $0) ?? false } ?? false
        }

        var plan = Plan()
        for key in deleted.map({ graph.nodes[$0].key }) {
            plan.report.removed.append("\(key)")
            let matching = pins.pins(of: key)
            if !matching.isEmpty { plan.report.pinned.append("\(key)") }
            plan.report.pins += matching
        }
        plan.report.pins = Set(plan.report.pins).sorted()
        if deleted.isEmpty { plan.report.removed = [name] }
        (plan.report.permanent, plan.report.needsConfirmation) = (plan.report.removed, true)
        let blobs =
            graph.blobs(freedBy: deleted) + uploads.filter { !state.uses.contains($0.digest, in: group) }
        for blob in blobs {
            if let other = state.uses.groups(of: blob.digest).first(where: { $0 != group }) {
                plan.report.share(blob.size, with: "\(other)")
            } else {
                plan.report.freedBytes += blob.size
            }
        }
        plan.released = blobs.map(\.digest)
        plan.report.awaitsCollection = plan.report.freedBytes > 0 ? true : nil
        if plan.report.pins.isEmpty { plan.changes = graph.changes(deleting: deleted, in: state) }
        return plan
    }

    /// Refuses to delete immutable tags, and to break a multi-platform image.
    private func check(_ graph: RetentionGraph, in state: LogState, _ tables: HostedTables) throws {
        let named = key.map { [$0] } ?? graph.nodes.filter { $0.tag != nil }.map(\.key)
        do { try tables.check(named.map(state.tombstone), to: group, in: state) } catch HostingRefusal.pinned
        {
            // The report lists all pins.
        } catch {
            throw CommandFailure(.noPermission, "cannot delete \(key?.description ?? "\(group)"): \(error)")
        }
        guard case .manifest(let name, let digest)? = key, state.manifest(digest, in: name)?.subject == nil,
            let index = graph.nodes.filter({ $0.manifest?.children.contains(digest) ?? false }).map(\.digest)
                .min()
        else { return }
        throw CommandFailure(
            .usage, "\(name)@\(digest) is a platform of \(name)@\(index); remove that index instead")
    }
}
