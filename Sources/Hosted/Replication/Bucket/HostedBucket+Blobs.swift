import BucketStore
import ChunkStore
import HostedLog
import Logging
import ObjectStorage
import Support
import Synchronization

/// Finds, checks and repairs the blobs in a bucket.
extension HostedBucket {
    /// How long a client that asks whether a blob exists waits for its check.
    private static let checkTimeout = Duration.seconds(15)

    /// Returns the sizes of those blobs of a group that the bucket has.
    func locate(_ digests: [Digest], in group: HostedGroup) async -> [HostedBlob] {
        let blobs = try? await digests.concurrentMap(atOnce: 8) { [self] digest -> HostedBlob? in
            let (size, isDeleted) = hosted.read {
                ($0.uses.size(of: digest, in: group), $0.isDeleted(blob: digest, in: group.description))
            }
            guard !isDeleted, !contents({ $0.lost.contains(digest) }) else { return nil }
            if let size { return HostedBlob(digest, size: size) }
            guard remote.failure == nil, case .repository(let repository) = group,
                (try? await bucket.size(of: BucketStore.key(ofUpload: digest, to: repository))) != nil
            else { return nil }
            return (try? await bucket.size(of: BucketStore.key(of: digest))).map {
                HostedBlob(digest, size: $0)
            }
        }
        return blobs?.compactMap(\.self) ?? []
    }

    func source(of digest: Digest) -> BucketSource {
        BucketSource(BucketStore.key(of: digest), in: bucket) { _ in self.setLost(digest, true) }
    }

    /// Returns the verified bytes of a manifest.
    func manifest(_ digest: Digest, size: Int64) async -> [UInt8]? {
        do {
            let bytes = try await bucket.bytes(of: BucketStore.key(of: digest), limit: max(size, 1 << 20))
            let isIntact = bytes.map { Digest(digest.algorithm, of: $0) } == digest
            setLost(digest, !isIntact)
            return isIntact ? bytes : nil
        } catch { return nil }
    }

    /// - Parameter isDue: whether the bucket should have the blob even if a name that needs it is not saved yet.
    func setLost(_ digest: Digest, _ isLost: Bool, isDue: Bool = false) {
        let isNew = hosted.memory.withLock { memory in
            memory.recount(digest)
            if !isLost { memory.bucket?.lost.remove(digest) }
            return isLost && memory.state.uses.size(of: digest) != nil
                && (isDue || memory.bucket?.has(digest) == true)
                && memory.bucket?.lost.insert(digest).inserted == true
        }
        if isNew {
            remote.logger.error("\(bucket.location)/\(BucketStore.key(of: digest)) is missing or corrupt")
        }
    }

    /// Saves the list of lost blobs, without those that are no longer needed.
    func saveLosses() async {
        guard isRead else { return }
        await file.update { state in
            state.lost = hosted.memory.withLock { memory in
                let lost = (memory.bucket?.lost ?? []).filter { memory.state.uses.size(of: $0) != nil }
                memory.bucket?.lost = lost
                return lost
            }.map(\.description).sorted()
        }
    }

    /// Returns whether the bucket has an intact copy of a blob, and notes the result.
    func check(_ blob: HostedBlob, reusing reuse: BucketBlobs.Reuse? = nil) async throws -> Bool {
        let wasLost = contents { $0.lost.contains(blob.digest) }
        let isIntact = try await blobs.isIntact(
            blob.digest, size: blob.size, reusing: reuse ?? (wasLost ? .failures : .all),
            mayWrite: ownership.mayWrite)
        if isIntact == wasLost { setLost(blob.digest, !isIntact) }
        return isIntact
    }

    /// Whether a client may be told that it need not upload a blob that is on no node.
    func confirms(_ blob: HostedBlob) async -> Bool {
        // Without a queue, the push fails anyway unless the blob passes its check then.
        let unknown = bucket.settings.whenUnreachable != .queue
        guard remote.failure == nil else { return unknown }
        let result = try? await blobChecks.run(blob.digest, within: Self.checkTimeout) {
            try? await self.check(blob)
        }
        return result?.0 ?? unknown
    }

    func remoteCopy(of digest: Digest) -> RemoteCopy {
        guard hosted.memory.withLock({ $0.keptSize(of: digest) != nil }) else { return .notNeeded }
        return remote.failure == nil && findings.withLock({ $0.nextEviction <= .now })
            ? .unchecked : .unavailable
    }

    /// Whether the local copy of a blob may be evicted now.
    func checkBeforeEviction(_ digest: Digest) async -> Bool {
        guard remoteCopy(of: digest) == .unchecked,
            let size = hosted.memory.withLock({ $0.keptSize(of: digest) })
        else { return false }
        do { return try await check(HostedBlob(digest, size: size)) } catch {
            guard !Task.isCancelled else { return false }
            remote.logger.warning(
                "kept \(digest) in the store, because its copy in the bucket cannot be checked: \(error)")
            findings.withLock { $0.nextEviction = .now + .seconds(2) }
            return false
        }
    }

    /// Uploads the local copy of a blob.
    /// - Returns: false if there is none.
    @discardableResult
    func upload(_ digest: Digest) async throws -> Bool {
        guard let object = try await hosted.store.peekObject(digest) else { return false }
        try await blobs.put(object, as: digest)
        setLost(digest, false)
        return true
    }

    /// Uploads the blobs that are missing or corrupt in the bucket.
    /// - Returns: those that this node lacks too.
    func ensure(_ blobs: [HostedBlob]) async throws -> Set<Digest> {
        let missing = try await Array(Set(blobs)).concurrentMap(atOnce: 8) { [self] blob -> Digest? in
            if try await check(blob) { return nil }
            return try await upload(blob.digest) ? nil : blob.digest
        }
        return Set(missing.compactMap(\.self))
    }
}
