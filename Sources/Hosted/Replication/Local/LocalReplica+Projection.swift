import ChunkStore
import GoModule
import GoProxyCore
import HostedLog
import Logging
import Support

/// Keeps the references in the store's index in line with the state.
extension LocalReplica {
    /// The number of names that one transaction projects.
    private static let batchSize = 2000

    /// Applies a configuration: adopts the content that an earlier release stored for its tables, and restores the
    /// references that the index lacks.
    func configure(_ tables: HostedTables, isFirst: Bool) async throws {
        let last = memory.withLock { exchange(&$0.tables, with: tables) }
        let isSame =
            last.registries.map(\.host) == tables.registries.map(\.host)
            && last.modules.map(\.modules) == tables.modules.map(\.modules)
        guard isFirst || !isSame else { return }
        do { try await adoptReferences(includingUploads: isFirst && isMigrating) } catch {
            memory.withLock { $0.tables = last }
            throw error
        }
        memory.withLock { $0.isAllStale = true }
        await refresh()
    }

    /// Projects the names whose blobs have arrived or gone, and those that could not be projected before.
    /// - Parameter digests: further blobs that were just stored.
    package func refresh(_ digests: [Digest] = []) async {
        let hasWork = memory.withLock { memory in
            memory.staleBlobs.formUnion(digests)
            return memory.isAllStale || !memory.staleKeys.isEmpty || !memory.staleBlobs.isEmpty
        }
        guard hasWork else { return }
        await writing.locked {
            let keys = memory.withLock { memory -> [HostedKey]? in
                defer { (memory.isAllStale, memory.staleKeys, memory.staleBlobs) = (false, [], []) }
                let state = memory.state
                if memory.isAllStale { return nil }
                return Array(memory.staleKeys.union(memory.staleBlobs.flatMap { state.keys(needing: $0) }))
            }
            if let keys { await project(keys) } else { await projectAll() }
        }
    }

    private func projectAll() async {
        var position: UInt64 = 0
        while case let keys = read({ $0.keys(changedAfter: position, limit: Self.batchSize) }),
            let last = keys.last
        {
            await project(keys)
            position = read { $0.position(of: last) } ?? .max
        }
    }

    /// Call this while holding `writing`. Names that fail are retried by `refresh`.
    func project(_ keys: [HostedKey]) async {
        for batch in keys.batches(of: Self.batchSize) {
            let now = clock.milliseconds()
            let projection = memory.withLock { memory -> Projection in
                // A manifest that was deleted before it arrived will never be stored.
                for case .manifest(_, let digest) in batch
                where memory.awaitedManifests.contains(digest) && !memory.state.isManifest(digest) {
                    memory.awaitedManifests.remove(digest)
                }
                return Projection(of: batch, in: memory.state, tables: memory.tables, now: now)
            }
            do {
                try await apply(try await store.look { try projection.difference(from: $0) })
            } catch {
                logger.debug("failed to update the references of hosted content; will retry: \(error)")
                memory.withLock { $0.staleKeys.formUnion(batch) }
            }
        }
    }

    private func apply(_ difference: Projection.Difference) async throws {
        memory.withLock { memory in
            for (digest, isStored) in difference.isStored {
                memory.holdings.set(digest, isStored: isStored)
                memory.recount(digest)
                // A manifest is stored without an event, so a new tag may be the first name to find it.
                if isStored {
                    if memory.awaitedManifests.remove(digest) != nil { memory.staleBlobs.insert(digest) }
                } else if memory.state.isManifest(digest) {
                    memory.awaitedManifests.insert(digest)
                }
            }
        }
        if !difference.removed.names.isEmpty { _ = try await store.remove(difference.removed) { _ in true } }
        guard !difference.references.isEmpty else { return }
        do {
            try await pinChecksums(of: difference.references)
            try await store.setReferences(difference.references)
        } catch {
            // Removing works on a full disk. Requests for these names are then answered from the state.
            if !difference.replaced.names.isEmpty {
                _ = try await store.remove(difference.replaced) { _ in true }
            }
            throw error
        }
    }

    private func pinChecksums(of references: [Reference]) async throws {
        let pins = PinnedSums(store: store, clock: clock)
        for reference in references {
            guard let sum = reference.h1.flatMap({ ModuleHash($0) }),
                try await pins.sum(of: reference.name) != reference.h1
            else { continue }
            try await pins.pin(sum, of: reference.name, origin: .imported)
        }
    }
}

extension LogState {
    /// Whether any repository has a manifest with this digest.
    func isManifest(_ digest: Digest) -> Bool {
        uses.groups(of: digest).contains { manifest(digest, in: $0.description) != nil }
    }

    /// Returns the keys whose references point to a blob.
    fileprivate func keys(needing digest: Digest) -> [HostedKey] {
        uses.groups(of: digest).flatMap { group -> [HostedKey] in
            switch group {
            case .module(let version): return [.module(version)]
            case .repository(let name):
                guard manifest(digest, in: name) != nil else { return [.blob(repository: name, digest)] }
                let key = HostedKey.manifest(repository: name, digest)
                return [key] + tagKeys(of: key)
            }
        }
    }
}
