import ChunkStore
import HostedLog
import OCI
import RegistryCore
import Support

/// Uploads that wait for their manifest, and the collection of blobs that nothing needs any more.
extension LocalReplica {
    /// Protects stored blobs until a manifest lists them or they expire.
    func addUploads(_ blobs: [HostedBlob], to repository: Repository, isDurable: Bool) async throws {
        let now = clock.milliseconds()
        try await record(
            uploads: blobs.map { .upload(repository: "\(repository)", $0, time: now) }, isDurable: isDurable)
    }

    /// Keeps `deleteUnusedBlobs` from deleting a blob for ten minutes, if no manifest lists it. A client that has learned
    /// that the repository has the blob sends its manifest without uploading it.
    package func promise(_ digest: Digest, in group: HostedGroup) {
        let now = ContinuousClock.now
        memory.withLock { memory in
            guard !memory.state.uses.contains(digest, in: group), !memory.state.uploads.contains(digest)
            else { return }
            if memory.promised.count % 1024 == 1023 {
                memory.promised = memory.promised.filter { $0.value > now }
            }
            memory.promised[digest] = now + .seconds(600)
        }
    }

    /// Ends the protection of uploads. Their blobs stay readable until they are evicted or collected.
    package func releaseUploads(where isEnded: (PendingUploads.Upload) -> Bool) async {
        let ended = read { $0.uploads.all }.filter(isEnded).map {
            LogEntry.uploadEnded(repository: $0.repository, $0.blob.digest)
        }
        do { try await record(uploads: ended, isDurable: true) } catch {
            // A full disk needs this most. After a restart, the uploads are released again when they expire.
            try? await record(uploads: ended, isDurable: false)
        }
    }

    /// Returns the bytes that count against a registry's quota: its images, and the uploads that wait for a manifest.
    package func usedBytes(of registry: RegistryHost) -> Int64 {
        read { state in
            var counted: Set<Digest> = []
            return state.uploads.all.reduce(state.uses.bytes(ofRegistry: registry.text)) { sum, upload in
                let isCounted =
                    HostedGroup.repository(upload.repository).registry == registry.text[...]
                    && !state.uses.contains(upload.blob.digest, inRegistry: registry.text)
                    && counted.insert(upload.blob.digest).inserted
                return isCounted ? sum + upload.blob.size : sum
            }
        }
    }

    /// Deletes the blobs of the configured registries that no manifest lists and no upload protects.
    /// - Parameter time: only blobs that were linked up to this time are deleted, in milliseconds since 1970.
    package func deleteUnusedBlobs(linkedUpTo time: Int64) async throws {
        for registry in tables.registries {
            try await forEachPage(ofReferences: "\(Repository.prefix)\(registry.host)/") { page in
                let links = page.filter { !$0.isOfManifest && $0.learned.milliseconds <= time }
                // Under this lock, no manifest can start to list a blob between the check and the removal.
                try await writing.locked {
                    let batch = unused(links)
                    if !batch.names.isEmpty { _ = try await store.remove(batch) { _ in true } }
                }
            }
        }
    }

    /// Whether a name links a hosted repository to a blob that none of its manifests or uploads needs.
    func isUnusedLink(_ link: Reference) -> Bool {
        guard !link.isOfManifest, let key = RepositoryKey(link.name.text), !key.isTag else { return false }
        let repository = String(key.repository.dropFirst(Repository.prefix.count))
        let group = HostedGroup.repository(repository)
        return memory.withLock { memory -> Bool in
            guard memory.tables.registry(of: group) != nil else { return false }
            if memory.state.uses.contains(link.digest, in: group) { return false }
            return !memory.state.uploads.contains(link.digest, in: repository)
        }
    }

    private func unused(_ links: [Reference]) -> RemovalBatch {
        memory.withLock { memory in
            var batch = RemovalBatch()
            for link in links where !memory.reserved.contains(link.digest) {
                if let end = memory.promised[link.digest], end > .now { continue }
                guard let key = RepositoryKey(link.name.text), !key.isTag else { continue }
                let repository = String(key.repository.dropFirst(Repository.prefix.count))
                guard !memory.state.uses.contains(link.digest, in: .repository(repository)),
                    !memory.state.uploads.contains(link.digest, in: repository)
                else { continue }
                batch.names.insert(link.name.text)
                batch.blobs.insert(link.digest)
            }
            return batch
        }
    }
}
