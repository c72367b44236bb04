import ChunkStore
import HostedLog
import OCI
import PullThrough
import Routing
import Support
import Synchronization

/// How many nodes store a write that was acknowledged.
package struct Acknowledgement: Sendable, Equatable {
    package let replicas: Int
    package let wanted: Int
    /// Whether the write waits for the bucket.
    package var isQueued = false

    /// A notice for the client if the bucket or too many nodes were unreachable.
    package var warning: String? {
        if isQueued { return "queued: not in the bucket yet, because that is unavailable" }
        return replicas < wanted
            ? "under-replicated: stored on \(replicas) of \(wanted) nodes, because no other is reachable"
            : nil
    }
}

/// A manifest to be pushed. Its blobs must be in the repository, on this node or on a reachable peer.
package struct ManifestPush: Sendable {
    package var repository: Repository
    package var bytes: [UInt8]
    package var digest: Digest
    package var content: Manifest
    package var mediaType: String
    package var tags: [Tag]
    /// Set for a restore or an import: the original push times, as far as they are known.
    var copiedTimes: [HostedKey: Int64]?

    package init(
        to repository: Repository, bytes: [UInt8], digest: Digest, content: Manifest, mediaType: String,
        tags: [Tag]
    ) {
        (self.repository, self.bytes, self.digest) = (repository, bytes, digest)
        (self.content, self.mediaType, self.tags) = (content, mediaType, tags)
    }
}

/// Changes to hosted content. Each returns only once the change is durable on as many nodes as its table asks for,
/// or on all that are reachable. They throw `HostingRefusal`, `ReplicationError` or the store's errors; after the last
/// two, the change may still take effect.
extension ReplicatedContent {
    /// The most parts of a manifest whose record is certain to fit into a message between nodes.
    private static let partLimit = 10_000
    /// Smaller blobs are replicated together with their manifest.
    private static let earlyReplicationSize: Int64 = 1 << 20

    /// Adds a blob to a repository, where it is protected until a manifest lists it or the upload expires.
    /// - Parameter store: stores the blob under the repository's link to it, and returns its size.
    @discardableResult
    package func addBlob(
        _ digest: Digest, to repository: Repository, store: () async throws -> Int64
    ) async throws -> Int64 {
        let group = HostedGroup(repository)
        let blob = try await hosted.reserving([digest]) {
            let blob = HostedBlob(digest, size: try await store())
            try await hosted.addUploads([blob], to: repository, isDurable: true)
            return blob
        }
        let key = HostedKey.blob(repository: group.description, digest)
        if hosted.read({ $0.isDeleted(blob: digest, in: group.description) }) {
            try await hosted.commit { _ in [HostedChange(key, .live, .empty)] }
            await replicator.announce(group)
        }
        try await bucket?.add(digest, to: group)
        // The blob may be one that existing images have lost.
        if hosted.read({ $0.uses.size(of: digest) != nil }) { await hosted.refresh([digest]) }
        if blob.size >= Self.earlyReplicationSize { replicator.placeEarly(blob, of: group) }
        return blob.size
    }

    /// - Parameter user: who pushed, for `onChange`.
    package func push(_ push: ManifestPush, to registry: HostedRegistry, by user: String?) async throws
        -> Acknowledgement
    {
        let group = HostedGroup(push.repository)
        let parts = push.content.possibleBlobs
        guard !tables.isReplicated(group) || parts.count + push.content.manifests.count <= Self.partLimit
        else {
            throw HostingRefusal.tooManyParts(limit: Self.partLimit)
        }
        try await replicator.prepareWrite(to: group)
        let tables = tables
        let registry = hosted.read { tables.protectedRegistry(of: group, in: $0) } ?? registry
        return try await hosted.reserving(parts + [push.digest]) {
            let record = ManifestRecord(
                push.content, size: Int64(push.bytes.count), mediaType: push.mediaType,
                uploaded: try await uploadedParts(of: push))
            try checkQuota(of: registry, adding: record.blobs, to: group)
            // Checked early too, so that a refused push sends nothing to peers.
            try hosted.read { try $0.check(push, tables) }
            // The blobs are replicated first, so that no node serves a tag whose image could still be lost.
            let blobs = record.blobs + hosted.read { $0.blobs(ofPlatforms: record, in: group.description) }
            if !blobs.isEmpty, bucket == nil || registry.replicas > 1 {
                try await replicator.place(blobs, of: group, readsLog: false)
            }
            try await store.keep(push.bytes, expecting: push.digest, references: [], sync: true)
            let own = record.blobs + [HostedBlob(push.digest, size: record.size)]
            if try await bucket?.prepare(own + blobs) == false {
                try await bucket?.requireStored(blobs, of: group, fetch: replicator.fetchFromPeers)
            }
            try await change(
                group, isWriteOnce: push.tags.contains(where: registry.isImmutable), needing: own, by: user
            ) {
                state in
                try state.check(push, tables)
                let changes = state.pushing(
                    record, as: push.digest, to: group.description, tags: push.tags.map(\.text),
                    isImmutable: registry.isImmutable(tag:))
                return push.copiedTimes.map { state.copying(changes, pushedAt: $0) } ?? changes
            }
            return try await replicate(.manifest(repository: group.description, push.digest))
        }
    }

    /// Returns the sizes of the manifest's blobs that the repository has on any reachable node.
    private func uploadedParts(of push: ManifestPush) async throws -> [Digest: Int64] {
        let (group, parts) = (HostedGroup(push.repository), push.content.possibleBlobs)
        var sizes = try await hosted.linkedBlobs(parts, in: push.repository)
        let elsewhere = parts.filter { sizes[$0] == nil }
        if !elsewhere.isEmpty {
            await replicator.catchUp(on: group)
            sizes.merge(await replicator.locate(elsewhere, in: group).mapValues(\.size)) { own, _ in own }
        }
        if let missing = push.content.pushedBlobs.first(where: { sizes[$0.digest] == nil }) {
            throw HostingRefusal.missingBlob(missing.digest, repository: group.description)
        }
        return sizes
    }

    /// Checks the blobs that are still stored but no longer count, such as those of a deleted image.
    func checkQuota(of registry: HostedRegistry, adding blobs: [HostedBlob], to group: HostedGroup)
        throws
    {
        guard registry.quota > 0 else { return }
        let added = hosted.read { state in
            blobs.filter {
                !state.uses.contains($0.digest, inRegistry: registry.host.text)
                    && !state.uploads.contains($0.digest, in: group.description)
            }.reduce(0) { $0 + $1.size }
        }
        let used = hosted.usedBytes(of: registry.host)
        guard added > 0, added > registry.quota - used else { return }
        throw HostingRefusal.quota(registry: registry.host, used: used, limit: registry.quota)
    }

    /// Publishes a module version.
    /// - Parameter store: gets the version's last contents, even if it was deleted since, and must throw if the new
    ///   ones differ. It stores the files and returns them.
    package func publish(
        module group: HostedGroup, by user: String?,
        store: (_ last: ModuleRecord?) async throws -> ModuleRecord
    ) async throws -> Acknowledgement {
        let key = HostedKey.module(group.description)
        try await replicator.prepareWrite(to: group)
        try await replicator.exclusively(group, isWriteOnce: true) { lock in
            // The existing files are kept if any node has them, so that a version's bytes never change.
            let existing = hosted.read { $0.module(group.description) }
            _ = await replicator.fetch(existing?.files ?? [], of: group, preferring: nil)
            var isStored = false
            do {
                let last = hosted.read { $0.record(key)?.winner?.value.module }
                let record = try await hosted.pushing { try await store(last) }
                isStored = true
                try await hosted.reserving(record.files.map(\.digest)) {
                    guard try await self.store.absentBlobs(among: record.files.map(\.digest)).isEmpty else {
                        throw StoreError.noSpace
                    }
                    // The files are replicated first, so that no peer lists a version that only this disk has. If
                    // that fails, `replicate` tries again and reports it.
                    if existing == nil, tables.replicas(of: group) ?? 1 > 1 {
                        _ = try? await replicator.place(record.files, of: group, readsLog: false)
                    }
                    try await bucket?.prepare(record.files)
                    let changes = try await commit(to: group, under: lock) { state in
                        // The bucket's lock may have expired during the upload.
                        guard
                            bucket == nil || [last, record].contains(state.record(key)?.winner?.value.module)
                        else {
                            throw ReplicationError.busy(group)
                        }
                        return [HostedChange(key, .live, .module(record), isWriteOnce: true)]
                    }
                    if existing == nil { await notify(changes, user) }
                }
            } catch {
                // Without a record, only this node would serve the files that were stored before the failure.
                if isStored || error is StoreError || hosted.read({ $0.record(key) != nil }) {
                    await hosted.writing.locked { await hosted.project([key]) }
                }
                throw error
            }
        }
        return try await replicate(key)
    }

    /// Deletes a tag, a manifest, a blob or a module version, as a client does.
    @discardableResult
    package func delete(_ key: HostedKey, by user: String?) async throws -> Acknowledgement {
        var isUploaded = false
        if case .blob(_, let digest) = key, let repository = key.group.repository {
            isUploaded = try await !hosted.linkedBlobs([digest], in: repository).isEmpty
            if !isUploaded { isUploaded = await !replicator.locate([digest], in: key.group).isEmpty }
        }
        let (_, replicas) = try await deleteAndAnnounce(in: key.group, by: user) { state in
            // Clients that delete an index go on to delete its platforms.
            let isReleased = key.isManifest && state.record(key)?.winner?.presence == .released
            guard state.exists(key) || isUploaded || isReleased else { throw HostingRefusal.notFound(key) }
            return state.deleting(key)
        }
        if case .blob(let repository, let digest) = key {
            await hosted.releaseUploads { $0.repository == repository && $0.blob.digest == digest }
        }
        return Acknowledgement(
            replicas: replicas, wanted: tables.replicas(of: key.group) ?? 1, isQueued: isQueued(key))
    }

    /// Applies the deletions that `plan` chooses once all writes of reachable peers to the group are known.
    @discardableResult
    package func delete(
        in group: HostedGroup, by user: String?, _ plan: (LogState) throws -> [HostedChange]
    ) async throws -> [HostedChange] {
        try await deleteAndAnnounce(in: group, by: user, plan).changes
    }

    /// Writes tombstones, unless a protection forbids one of them. Every deletion on this node goes through here.
    ///
    /// A deletion must succeed even if all peers are full or unreachable, so it does not insist on replicas.
    private func deleteAndAnnounce(
        in group: HostedGroup, by user: String?, _ plan: (LogState) throws -> [HostedChange]
    ) async throws -> (changes: [HostedChange], replicas: Int) {
        await replicator.findPeers(of: group)
        try await bucket?.checkMayDelete()
        let (pins, tables) = (try await hosted.localPins(of: group), tables)
        let changes = try await change(group, isWriteOnce: false, by: user) { state in
            let changes = try plan(state)
            try tables.check(changes, to: group, in: state, localPins: pins)
            return changes
        }
        return (changes, changes.isEmpty ? 1 : await replicator.announce(group))
    }

    @discardableResult
    func change(
        _ group: HostedGroup, isWriteOnce: Bool, needing blobs: [HostedBlob] = [], by user: String?,
        _ plan: (LogState) throws -> [HostedChange]
    ) async throws -> [HostedChange] {
        try await replicator.exclusively(group, isWriteOnce: isWriteOnce, needing: blobs) { lock in
            let changes = try await commit(to: group, under: lock, plan)
            // Under the lock, so that the handler sees a group's changes in their order.
            await notify(changes, user)
            return changes
        }
    }

    private func notify(_ changes: [HostedChange], _ user: String?) async {
        if !changes.isEmpty { await handlers.withLock { $0.change }?(changes, user) }
    }

    func replicate(_ key: HostedKey) async throws -> Acknowledgement {
        if tables.isReplicated(key.group) { await replicator.announce(key.group) }
        guard let wanted = tables.replicas(of: key.group), wanted > 1 else {
            return Acknowledgement(replicas: 1, wanted: 1, isQueued: isQueued(key))
        }
        let replicas = try await replicator.place(
            hosted.read { $0.blobs(of: key) }, of: key.group, readsLog: true)
        return Acknowledgement(replicas: replicas, wanted: wanted, isQueued: isQueued(key))
    }

    private func isQueued(_ key: HostedKey) -> Bool {
        guard let bucket, bucket.remote.bucket.settings.whenUnreachable == .queue else { return false }
        return bucket.contents { !$0.isRead || $0.unsaved[key] != nil }
    }
}

extension HostedKey {
    fileprivate var isManifest: Bool { if case .manifest = self { true } else { false } }
}

/// `immutable_tags` protects a tag and everything that it reaches: manifests, platforms, configurations and layers.
extension LogState {
    fileprivate func check(_ push: ManifestPush, _ tables: HostedTables) throws(HostingRefusal) {
        let (repository, group) = (push.repository.description, HostedGroup(push.repository))
        let registry = tables.protectedRegistry(of: group, in: self)
        // The client may have seen the platform just before its last index was deleted.
        for platform in push.content.manifests.map(\.digest) {
            let key = HostedKey.manifest(repository: repository, platform)
            if record(key)?.winner?.presence == .released, !exists(key) {
                throw .deletedPlatform(platform, repository: repository)
            }
        }
        for tag in push.tags where registry?.isImmutable(tag) == true {
            guard let target = target(ofTag: tag.text, in: repository), target != push.digest else {
                continue
            }
            let key = HostedKey.tag(repository: repository, tag.text)
            throw tables.refusal(changing: key, immutable: key, in: self)
        }
        // Clients would read the same bytes differently under another media type.
        guard let known = manifest(push.digest, in: repository), known.mediaType != push.mediaType else {
            return
        }
        try tables.check([tombstone(of: .manifest(repository: repository, push.digest))], to: group, in: self)
    }
}
