import ChunkStore
import GoModule
import HostedLog
import Logging
import OCI
import PullThrough
import Support
import Synchronization

/// Replicates with peers that run a release without a hosted log, during an upgrade. Those exchange complete lists,
/// ordered by wall-clock time (Sources/Hosted/replication-format.md). It does nothing while there is no such peer.
final class LegacyReplicator: Sendable {
    /// A list of a peer that has been adopted.
    private struct Adopted {
        let digest: Digest
        let stored: [Digest]
    }

    private let replicator: Replicator
    /// The lists of each peer, by document name.
    private let adopted = Mutex<[PeerName: [String: Adopted]]>([:])

    init(_ replicator: Replicator) { self.replicator = replicator }

    private var hosted: LocalReplica { replicator.hosted }

    func round() async throws {
        let peers = replicator.peers().filter { $0.link == .legacy }.map(\.member.name)
        guard let client = replicator.client, !peers.isEmpty else { return adopted.withLock { $0 = [:] } }
        let tables = hosted.tables
        var scopes: [PeerName: ReplicationScope] = [:]
        let registries = tables.registries.filter { $0.replicas > 1 }.map(\.host)
        for host in registries {
            for (peer, digest, name) in await documents(
                ReplicationDocuments.name(of: host), of: peers, client)
            {
                scopes[peer, default: ReplicationScope()].registries.append(host.text)
                guard
                    let bytes = await client.document(
                        digest, as: name, limit: ReplicationList.limit, of: peer),
                    let index = try? ReplicationIndex(parsing: bytes)
                else { continue }
                for (path, list) in index.lists.sorted(by: { $0.key < $1.key }) {
                    try await adopt(list, of: .repository("\(host)/\(path)"), from: peer, client)
                }
            }
        }
        if !tables.scope.modules.isEmpty {
            for (peer, digest, name) in await documents(ReplicationDocuments.modules, of: peers, client) {
                scopes[peer, default: ReplicationScope()].modules = tables.scope.modules
                await adoptModules(digest, as: name, from: peer, client)
            }
        }
        for (peer, scope) in scopes {
            let stored = adopted.withLock { $0[peer]?.values.flatMap(\.stored) } ?? []
            replicator.update(peer) {
                ($0.scope, $0.holdings, $0.isCounted) = (PeerScope(scope), PeerHoldings(stored), true)
            }
        }
        replicator.census.withLock { $0.isOutdated = true }
        try await publish(registries, includingModules: !tables.scope.modules.isEmpty)
    }

    private func documents(
        _ name: ReferenceName?, of peers: [PeerName], _ client: any PeerClient
    ) async -> [(PeerName, Digest, ReferenceName)] {
        guard let name else { return [] }
        return await client.statements(of: name).compactMap { statement in
            statement.signers.first.flatMap {
                peers.contains($0) ? ($0, statement.reference.digest, name) : nil
            }
        }
    }

    /// Returns a peer's list unless it has been adopted already.
    private func fetchIfChanged(
        _ digest: Digest, as name: ReferenceName, of peer: PeerName, _ client: any PeerClient
    ) async -> [UInt8]? {
        guard adopted.withLock({ $0[peer]?[name.text]?.digest }) != digest else { return nil }
        return await client.document(digest, as: name, limit: ReplicationList.limit, of: peer)
    }

    private func adopt(_ digest: Digest, of group: HostedGroup, from peer: PeerName, _ client: any PeerClient)
        async throws
    {
        guard let name = group.repository.flatMap(ReplicationDocuments.name(of:)),
            let bytes = await fetchIfChanged(digest, as: name, of: peer, client),
            let list = try? ReplicationList(parsing: bytes, now: hosted.clock.now)
        else { return }
        let entries = Array(list.names.values) + Array(list.blobs.values)
        let manifests = hosted.manifestsToAdopt(entries, in: group.description)
        let isComplete = try await hosted.reserving(manifests) {
            await replicator.fetchManifests(
                try await hosted.store.absentBlobs(among: manifests).map { (group, $0) }, from: peer)
            return try await hosted.adopt(entries, in: group.description, from: list)
        }
        guard isComplete else { return }
        let stored = entries.filter { !$0.isDeleted && $0.kind == .link }.map(\.digest)
        adopted.withLock { $0[peer, default: [:]][name.text] = Adopted(digest: digest, stored: stored) }
    }

    private func adoptModules(
        _ digest: Digest, as name: ReferenceName, from peer: PeerName, _ client: any PeerClient
    ) async {
        guard let bytes = await fetchIfChanged(digest, as: name, of: peer, client),
            let versions = try? PublishedVersion.parse(bytes)
        else { return }
        var isComplete = true
        // The time 0 marks a version that the peer has only downloaded.
        for version in versions
        where version.time > 0 && hosted.tables.isReplicated(HostedGroup(version.module)) {
            guard hosted.isNew(version.module, sum: version.sum, time: version.time) else { continue }
            var record: ModuleRecord?
            if version.sum != nil {
                record = await self.record(of: version, from: peer, client)
                guard record != nil else {
                    isComplete = false
                    continue
                }
            }
            await hosted.adopt(record, of: version.module, time: version.time, projects: true)
        }
        guard isComplete else { return }
        let stored = versions.flatMap { $0.files.values.map(\.digest) }
        adopted.withLock { $0[peer, default: [:]][name.text] = Adopted(digest: digest, stored: stored) }
    }

    /// Completes a peer's entry with the checksum of go.mod, which the list lacks.
    private func record(of version: PublishedVersion, from peer: PeerName, _ client: any PeerClient) async
        -> ModuleRecord?
    {
        let blobs = version.files
        guard let sum = version.sum, let info = blobs[.info], let mod = blobs[.mod], let zip = blobs[.zip],
            let file = try? ModuleFile(version.module, .mod),
            let bytes = await client.document(mod.digest, as: file.name, limit: Int(file.limit), of: peer)
        else { return nil }
        return ModuleRecord(
            info: info, mod: mod, zip: zip, modSum: ModuleHash.goMod(bytes).description, sum: sum)
    }

    // MARK: publishing

    private func publish(_ registries: [RegistryHost], includingModules: Bool) async throws {
        let (lists, versions) = hosted.memory.withLock { Self.lists(of: $0) }
        for host in registries {
            var index: [String: Digest] = [:]
            for (group, list) in lists where group.registry == host.text[...] {
                guard let repository = group.repository, let name = ReplicationDocuments.name(of: repository)
                else { continue }
                index[repository.name.text] = try await replicator.coordinator.publish(list.bytes, as: name)
            }
            guard let name = ReplicationDocuments.name(of: host) else { continue }
            _ = try await replicator.coordinator.publish(ReplicationIndex(lists: index).bytes, as: name)
        }
        guard includingModules, let name = ReplicationDocuments.modules else { return }
        _ = try await replicator.coordinator.publish(PublishedVersion.encode(versions), as: name)
    }

    /// Returns the state in the formats of earlier releases. Those list only what the node can serve.
    private static func lists(of memory: LocalReplica.Memory) -> (
        [HostedGroup: ReplicationList], [PublishedVersion]
    ) {
        var (lists, versions) = ([HostedGroup: ReplicationList](), [PublishedVersion]())
        for record in memory.state.records where memory.tables.isReplicated(record.key.group) {
            guard let module = record.key.group.module else {
                for entry in entries(of: record, in: memory.state)
                where entry.isDeleted || memory.holdings.contains(entry.digest) {
                    lists[record.key.group, default: ReplicationList()].add(entry)
                }
                continue
            }
            var version = PublishedVersion(module: module, time: record.legacyTime)
            if let files = record.value?.module {
                guard files.files.allSatisfy({ memory.holdings.contains($0.digest) }) else { continue }
                version.sum = files.sum
                for kind in ModuleFile.Kind.allCases { version.files[kind] = files.file(kind).blob }
            }
            versions.append(version)
        }
        return (lists, versions)
    }

    private static func entries(of record: HostedRecord, in state: LogState) -> [ReplicationEntry] {
        let time = record.legacyTime
        func entry(_ name: String, _ digest: Digest, _ manifest: ManifestRecord?) -> ReplicationEntry {
            manifest.map {
                ReplicationEntry(name: name, digest: digest, size: $0.size, type: $0.mediaType, time: time)
            }
                ?? .deleted(name, at: time)
        }
        switch record.key {
        case .tag(let repository, let tag):
            guard let digest = record.value?.target else { return [.deleted(":\(tag)", at: time)] }
            // The manifest's record may still be on its way.
            guard state.record(.manifest(repository: repository, digest)) != nil else { return [] }
            return [entry(":\(tag)", digest, state.manifest(digest, in: repository))]
        case .manifest(let repository, let digest):
            let manifest = state.manifest(digest, in: repository)
            let names =
                ["@\(digest)"] + (record.winner?.value.manifest?.subject.map { ["@\($0)@\(digest)"] } ?? [])
            return names.map { entry($0, digest, manifest) }
                + (manifest?.blobs ?? []).filter { !state.isDeleted(blob: $0.digest, in: repository) }.map {
                    ReplicationEntry(
                        name: "@\($0.digest)", digest: $0.digest, size: $0.size, type: MediaType.octets,
                        time: time)
                }
        case .blob(_, let digest): return record.value == nil ? [.deleted("@\(digest)", at: time)] : []
        case .module, .protection: return []
        }
    }
}
