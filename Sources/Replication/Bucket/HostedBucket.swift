import BucketStore
import ChunkStore
import HostedLog
import Logging
import ObjectStorage
import Support
import Synchronization

/// Keeps hosted content in a bucket that several nodes may share (docs/object-storage.md).
///
/// A record is written only under a lock, after its blobs were seen in the bucket under the same lock. Garbage collection
/// excludes all such locks, so it never deletes a blob that a record needs.
package final class HostedBucket: Sendable {
    /// A crashed node blocks a repository for this long.
    static let lease = Duration.seconds(12)
    /// How long a read waits for the log: at the start, and for a name that this node does not know.
    private static let (startupTimeout, lookupTimeout) = (Duration.seconds(30), Duration.seconds(2))

    package let remote: BucketStore
    let hosted: HostedStore
    let log: BucketLog
    /// Why the last attempt to save records failed.
    let writeFailure = Mutex<String?>(nil)
    private let reading = AsyncMutex()
    private let startup = SingleFlight<Bool, Void>()
    private let lookups = SingleFlight<Bool, Void>()
    private let hasStarted = Atomic(false)

    init(_ remote: BucketStore, for hosted: HostedStore) {
        (self.remote, self.hosted, log) = (remote, hosted, BucketLog(remote.bucket))
        hosted.memory.withLock { $0.bucket = BucketContents() }
    }

    var bucket: Bucket { remote.bucket }
    var isReady: Bool { hasStarted.load(ordering: .relaxed) }
    var isRead: Bool { contents(\.isRead) }

    func contents<Value: Sendable>(_ body: (BucketContents) -> Value) -> Value {
        hosted.memory.withLock { body($0.bucket ?? BucketContents()) }
    }

    /// The number of names that are not in the bucket yet, and what is wrong, if anything. Neither names content.
    package var status: (queued: Int, problem: String?) {
        let queued = contents(\.unsaved.count)
        let corrupt = log.corruptSegments.first.map {
            "\(bucket.location)/\($0) is corrupt, so names may be missing and garbage collection is off; restart a node that has its records, so that it writes them again, and then delete that object"
        }
        return (queued, remote.failure ?? corrupt ?? (queued > 0 ? writeFailure.withLock { $0 } : nil))
    }

    // MARK: the log

    /// Waits for the first attempt to read the log. A node that has records does not wait long for a silent server.
    func waitUntilReady() async {
        guard !isReady else { return }
        _ = try? await startup.run(true) { [self] in
            let attempt = OneShot<Void>()
            Task {
                _ = try? await read()
                attempt.fulfil(())
            }
            _ = try? await attempt.value(within: Self.lookupTimeout)
            if remote.isOpen || hosted.read({ $0.count == 0 }) {
                _ = try? await attempt.value(within: Self.startupTimeout)
            }
            hasStarted.store(true, ordering: .relaxed)
        }
    }

    /// Reads the writes of other nodes, unless the bucket is known to be unavailable.
    func catchUp() async {
        guard remote.failure == nil else { return }
        // A listing that had already begun may lack a write that the caller knows of.
        for _ in 0..<2 {
            let result = try? await lookups.run(true, within: Self.lookupTimeout) {
                _ = try? await self.read()
            }
            guard result?.joined == true else { return }
        }
    }

    /// - Returns: the listing of the log.
    @discardableResult
    func read() async throws -> [Bucket.Entry] {
        try await remote.monitoring {
            let listing = try await bucket.list(BucketStore.log)
            try await read(listing)
            return listing
        }
    }

    func read(_ listing: [Bucket.Entry]) async throws {
        try await reading.locked {
            var listing = listing
            while try await !merge(listing) {
                remote.logger.warning("\(bucket.location) has lost records; this node writes its own again")
                hosted.memory.withLock { $0.bucket = BucketContents() }
                try await remote.open(again: true)
                listing = try await bucket.list(BucketStore.log)
            }
        }
    }

    /// - Returns: false if the log has lost segments, and must be read from its beginning.
    private func merge(_ listing: [Bucket.Entry]) async throws -> Bool {
        var resaved: [HostedKey] = []
        let hasLost = try await log.read(listing) { records in
            let valid = records.filter(\.key.isValid)
            await hosted.merge(valid)
            hosted.memory.withLock { memory in
                let current = valid.filter { memory.state.record($0.key) == $0 }
                for record in current where memory.bucket?.unsaved[record.key] != nil {
                    resaved.append(record.key)
                }
                memory.bucket?.received.formUnion(current.map(\.hashValue))
            }
        }
        guard !hasLost else { return false }
        hosted.memory.withLock { memory in
            memory.findUnsaved(also: resaved)
            if memory.bucket?.isRead == false { memory.uncounted = nil }
            memory.bucket?.isRead = true
        }
        return true
    }

    /// Notes the records that have changed on this node.
    func findUnsaved() async { await findUnsaved { _ in } }

    /// - Parameter body: sees no change that has not been noted, provided that the log has been read.
    func findUnsaved<Value: Sendable>(_ body: (HostedStore.Memory) -> Value) async -> Value {
        await reading.locked {
            hosted.memory.withLock { memory in
                if memory.bucket?.isRead == true { memory.findUnsaved() }
                return body(memory)
            }
        }
    }

    // MARK: blobs

    /// Returns the sizes of those blobs of a group that the bucket has.
    func locate(_ digests: [Digest], in group: HostedGroup) async -> [HostedBlob] {
        let blobs = try? await digests.concurrentMap(atOnce: 8) { [self] digest -> HostedBlob? in
            let (size, isDeleted) = hosted.read {
                (
                    $0.uses.contains(digest, in: group) ? $0.uses.size(of: digest) : nil,
                    $0.isDeleted(blob: digest, in: group.description)
                )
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

    func setLost(_ digest: Digest, _ isLost: Bool) {
        let isNew = hosted.memory.withLock { memory in
            memory.recount(digest)
            if !isLost { memory.bucket?.lost.remove(digest) }
            return isLost && memory.state.uses.size(of: digest) != nil && memory.bucket?.has(digest) == true
                && memory.bucket?.lost.insert(digest).inserted == true
        }
        if isNew {
            remote.logger.error("\(bucket.location)/\(BucketStore.key(of: digest)) is missing or corrupt")
        }
    }

    /// Uploads the local copy of a blob.
    /// - Returns: false if there is none.
    @discardableResult
    func upload(_ digest: Digest) async throws -> Bool {
        guard let object = try await hosted.store.object(digest) else { return false }
        try await remote.put(object, as: BucketStore.key(of: digest))
        setLost(digest, false)
        return true
    }

    /// Uploads the blobs that the bucket lacks.
    /// - Returns: those that this node lacks too.
    func ensure(_ blobs: [HostedBlob]) async throws -> Set<Digest> {
        let missing = try await Array(Set(blobs)).concurrentMap(atOnce: 8) { [self] blob -> Digest? in
            if !contents({ $0.lost.contains(blob.digest) }),
                try await bucket.size(of: BucketStore.key(of: blob.digest)) == blob.size
            {
                return nil
            }
            if try await upload(blob.digest) { return nil }
            setLost(blob.digest, true)
            return blob.digest
        }
        return Set(missing.compactMap(\.self))
    }
}
