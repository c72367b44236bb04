import ChunkStore
import GoModule
import GoProxyCore
import HostedLog
import Support

/// The operations that backups, restores, imports and exports need besides pushes.
extension ReplicatedContent {
    /// A module version cannot be published, because it has or had other contents.
    package struct VersionConflict: Error, CustomStringConvertible {
        package let description: String
    }

    /// The minimum time for which the log remembers a deletion.
    package static var tombstoneLifetime: Duration { ReplicationList.memory }

    /// Merges the records of a backup durably, as if a peer had sent them. Later writes and deletions stay in effect.
    /// Missing replicas are created in the background.
    package func merge(_ records: [HostedRecord]) async throws {
        // If the node gets a bucket later, the restored records must not make it an owner, as those of an upgraded node do.
        if bucket == nil { await BucketStateFile(in: store.environment, logger: logger).update() }
        await hosted.merge(records)
        try await hosted.flush()
        await hosted.refresh()
        try await bucket?.save(restored: records.map(\.key))
        // A peer reads the whole log, so one announcement for each registry or module path is enough.
        var announced: Set<Substring> = []
        for group in records.lazy.map(\.key.group)
        where announced.insert(group.registry ?? group.description.prefix { $0 != "@" }).inserted {
            await replicator.announce(group)
        }
    }

    /// Publishes a module version whose files are stored and reserved.
    /// - Throws: `VersionConflict`, or the errors of `publish`.
    package func publish(stored record: ModuleRecord, as group: HostedGroup) async throws -> Acknowledgement {
        try await publish(module: group, by: nil) { last in
            guard let last else { return record }
            guard last.sum == record.sum else {
                throw VersionConflict(
                    description: "\(group) was published with the checksum \(last.sum), not \(record.sum); "
                        + "a version never changes")
            }
            // Files with equal checksums can still differ in their bytes.
            return try await store.absentBlobs(among: last.files.map(\.digest)).isEmpty ? last : record
        }
    }

    /// Removes the references and checksums under which an import stored a module version that was not published.
    package func discardImport(of module: ModuleIdentity) async throws {
        let key = HostedKey.module("\(module)")
        let files = ModuleFile.Kind.allCases.compactMap { try? ModuleFile(module, $0) }
        for file in files {
            try await store.removeReference(file.name)
            if let pin = PinnedSumName(of: file) { try await store.removeReference(pin.name) }
        }
        await hosted.writing.locked { await hosted.project([key]) }
    }

    /// Fetches a manifest, its blobs, the manifests that it lists and its referrers from peers, as far as they are
    /// reachable. Afterwards, the index has their references and tags.
    package func fetchParts(ofManifest digest: Digest, in group: HostedGroup) async {
        let parts = hosted.read { state -> [HostedBlob] in
            let repository = group.description
            guard let manifest = state.manifest(digest, in: repository) else { return [] }
            return manifest.blobs.filter { !state.isDeleted(blob: $0.digest, in: repository) }
                + ([digest] + manifest.children).compactMap { digest in
                    state.manifest(digest, in: repository).map { HostedBlob(digest, size: $0.size) }
                }
        }
        _ = await replicator.fetch(parts.filter { !hosted.holds($0.digest) }, of: group, preferring: nil)
        // A blob counts as stored while its references are still being written.
        await hosted.refresh(parts.map(\.digest))
        if let repository = group.repository { await fetchReferrers(of: digest, in: repository) }
    }
}
