import BucketStore
import HostedLog
import ObjectStorage
import Support
import Synchronization

/// A client's write in progress, which holds the bucket's lock on its group.
final class BucketWrite: Sendable {
    fileprivate let failure = Mutex<(any Error)?>(nil)
    private let bucket: HostedBucket
    private let group: HostedGroup
    /// The lock, and the blobs that were seen in the bucket under it.
    private let current: Mutex<(lock: BucketLock, verified: Set<Digest>)>

    fileprivate init(_ bucket: HostedBucket, group: HostedGroup, lock: BucketLock, verified: Set<Digest>) {
        (self.bucket, self.group) = (bucket, group)
        current = Mutex((lock, verified))
    }

    fileprivate var lock: BucketLock { current.withLock { $0.lock } }

    var isExpired: Bool { lock.remaining <= 0 }

    /// Takes the lock again if an upload has used up most of its lease. Other nodes may write in between.
    func renewIfNeeded() async throws {
        guard lock.remaining < 3 else { return }
        try await bucket.attempt {
            await lock.release()
            let next = try await bucket.acquire(HostedBucket.scope(of: group))
            current.withLock { $0 = (next, []) }
        }
    }

    /// Writes committed changes to the bucket. A failure is reported when the write ends.
    /// - Returns: whether it succeeded.
    @discardableResult
    func save(_ changes: [HostedChange]) async -> Bool {
        do {
            let (keys, (lock, verified)) = (changes.map(\.key), current.withLock { $0 })
            do { try await bucket.save(keys, under: lock, verified: verified) } catch {
                // An upload or a pause may have taken longer than the lease.
                guard isExpired else { throw error }
                try await bucket.locked(HostedBucket.scope(of: group)) {
                    try await bucket.save(keys, under: $0)
                }
            }
            return true
        } catch {
            failure.withLock { $0 = error }
            return false
        }
    }
}

extension HostedBucket {
    private static let lockTimeout = Duration.seconds(30)

    /// Runs a step of a client's write, which is skipped or may fail if pushes are queued.
    /// - Returns: whether the step was done.
    @discardableResult
    fileprivate func attempt(_ step: () async throws -> Void) async throws -> Bool {
        let queues = bucket.settings.whenUnreachable == .queue
        if !queues || remote.failure == nil {
            do {
                // The node may have been attached since the last poll.
                if !ownership.mayWrite { try await read() }
                try await remote.open()
                try checkMayWrite()
                try await step()
                return true
            } catch let error as BucketError {
                writeFailure.withLock { $0 = error.description }
                guard queues else { throw ReplicationError.bucket(error.description) }
            }
        }
        if ownership.role != nil { try checkMayWrite() }
        return false
    }

    private func checkMayWrite() throws(ReplicationError) {
        guard ownership.mayWrite else { throw .bucket(ownership.restriction ?? "") }
    }

    /// Throws unless this node may delete hosted content.
    func checkMayDelete() async throws {
        if deletionRefusal != nil, remote.failure == nil { _ = try? await read() }
        if let deletionRefusal { throw ReplicationError.bucket(deletionRefusal) }
    }

    /// Throws unless the store has these blobs. A queued push cannot rely on the bucket's, because other nodes do not know
    /// of it and may collect them.
    func requireStored(_ blobs: [HostedBlob], of group: HostedGroup, fetch: Fetch) async throws {
        guard !blobs.isEmpty else { return }
        await fetch(blobs.filter { !hosted.holds($0.digest) }, group)
        guard let absent = try await hosted.store.absentBlobs(among: blobs.map(\.digest)).first else {
            return
        }
        throw ReplicationError.bucket(
            "\(bucket.location) is unavailable, and the push cannot be queued because this node lacks \(absent); push again with all layers, or when the bucket is back"
        )
    }

    /// Stores a blob that a client has uploaded, so that any node accepts a manifest that lists it.
    func add(_ digest: Digest, to group: HostedGroup) async throws {
        try await attempt {
            // A client that sends a blob again may be repairing it, but this node need not know of the loss.
            if let size = hosted.read({ $0.uses.size(of: digest) }) {
                _ = try await ensure([HostedBlob(digest, size: size)])
            } else {
                try await upload(digest)
            }
            try await bucket.put(BucketStore.key(ofUpload: digest, to: group.description), [])
        }
    }

    /// Makes a blob that the bucket has in one repository available to manifests in another.
    /// - Returns: false if the client must upload it.
    package func mount(_ digest: Digest, from source: HostedGroup, to group: HostedGroup) async -> Bool {
        await catchUp()
        guard remote.failure == nil, hosted.read({ !$0.isDeleted(blob: digest, in: group.description) }),
            ownership.mayWrite, let blob = await locate([digest], in: source).first,
            (try? await check(blob)) == true
        else { return false }
        return (try? await bucket.put(BucketStore.key(ofUpload: digest, to: group.description), [])) != nil
    }

    /// Checks and uploads the blobs that a write needs, before it takes any lock.
    /// - Returns: false if the write will be queued.
    @discardableResult
    func prepare(_ blobs: [HostedBlob]) async throws -> Bool {
        try await repair(hosted.read { state in blobs.filter { !state.uploads.contains($0.digest) } })
    }

    /// Uploads this node's copies of the blobs that are missing or corrupt in the bucket.
    /// - Returns: false if the bucket is unavailable and writes are queued.
    @discardableResult
    func repair(_ blobs: [HostedBlob]) async throws -> Bool {
        try await attempt { _ = try await ensure(blobs) }
    }

    /// Saves the names that a restore has merged. A node that may not change the bucket keeps them to itself.
    func save(restored keys: [HostedKey]) async throws {
        await waitUntilReady()
        await findUnsaved()
        guard ownership.mayWrite || ownership.role == nil else { return }
        try await attempt {
            try await read()
            try await flush(Set(keys)) { _, _ in }
        }
    }

    /// Runs `body` after this node has read all writes to the bucket, and while no other node writes to the group.
    /// - Parameter body: gets nil if the write is queued.
    func exclusively<Value>(
        _ group: HostedGroup, needing blobs: [HostedBlob], fetch: Fetch,
        _ body: (BucketWrite?) async throws -> Value
    ) async throws -> Value {
        var (lock, write) = (BucketLock?.none, BucketWrite?.none)
        do {
            try await attempt {
                let held = try await acquire(Self.scope(of: group))
                lock = held
                if let missing = try await ensure(blobs).first {
                    throw HostingRefusal.missingBlob(missing, repository: group.description)
                }
                write = BucketWrite(self, group: group, lock: held, verified: Set(blobs.map(\.digest)))
            }
            if write == nil { try await requireStored(blobs, of: group, fetch: fetch) }
            let value = try await body(write)
            if let failure = write?.failure.withLock({ $0 }) {
                try await attempt { throw failure }
                try await requireStored(blobs, of: group, fetch: fetch)
            }
            await findUnsaved()
            await (write?.lock ?? lock)?.release()
            return value
        } catch {
            // The blobs of a change that was not saved must be protected before their reservation ends.
            await findUnsaved()
            Task { [lock = write?.lock ?? lock] in await lock?.release() }
            throw error
        }
    }

    fileprivate static func scope(of group: HostedGroup) -> String {
        String(Digest(of: group.description.utf8).hex.prefix(16))
    }

    fileprivate func acquire(_ scope: String) async throws -> BucketLock {
        let (lock, listing) = try await BucketLock.acquire(
            scope, in: BucketStore.log, of: bucket, for: Self.lease, waiting: Self.lockTimeout)
        do {
            try await read(listing)
            if !isRead { try await read() }
            try checkMayWrite()
        } catch {
            Task { await lock.release() }
            throw error
        }
        return lock
    }

    func locked(_ scope: String, _ body: (BucketLock) async throws -> Void) async throws {
        let lock = try await acquire(scope)
        try await lock.release { try await body(lock) }
    }

    /// Returns the records of those of the names, and of the names that they need, that the bucket lacks. The needed
    /// ones come first.
    func unsaved(including keys: [HostedKey]) async throws -> [(record: HostedRecord, blobs: [HostedBlob])] {
        let found = await findUnsaved { memory -> [(record: HostedRecord, blobs: [HostedBlob])]? in
            guard memory.bucket?.isRead == true else { return nil }
            var (found, seen) = ([(record: HostedRecord, blobs: [HostedBlob])](), Set<HostedKey>())
            var pending = keys.reversed().map { (key: $0, isExpanded: false) }
            while let (key, isExpanded) = pending.popLast() {
                guard let record = memory.state.record(key), let blobs = memory.bucket?.unsaved[key] else {
                    continue
                }
                if isExpanded { found.append((record, blobs)) }
                guard seen.insert(key).inserted else { continue }
                let (repository, value) = (key.group.description, record.value)
                pending.append((key, true))
                pending += (value?.listedManifests ?? []).map {
                    (.manifest(repository: repository, $0), false)
                }
                pending += (value?.manifest?.blobs ?? []).map {
                    (.blob(repository: repository, $0.digest), false)
                }
            }
            return found
        }
        guard let found else {
            throw BucketError(.unavailable, "\(bucket.location) has not been read yet; try again")
        }
        return found
    }

    /// Writes the records of unsaved names, after their blobs.
    /// - Throws: also if a blob is nowhere to be found. The names that do not need it are saved.
    func save(_ keys: [HostedKey], under lock: BucketLock, verified: Set<Digest> = []) async throws {
        let entries = try await unsaved(including: keys)
        let missing = try await ensure(entries.flatMap(\.blobs).filter { !verified.contains($0.digest) })
        for digest in missing { setLost(digest, true, isDue: true) }
        var (records, skipped) = ([HostedRecord](), Set<HostedKey>())
        for (record, blobs) in entries {
            let isIncomplete = (record.value?.listedManifests ?? []).contains {
                skipped.contains(.manifest(repository: record.key.group.description, $0))
            }
            if isIncomplete || blobs.contains(where: { missing.contains($0.digest) }) {
                skipped.insert(record.key)
            } else {
                records.append(record)
            }
        }
        try await log.append(records, under: lock)
        hosted.memory.withLock { memory in
            for record in records where memory.state.record(record.key) == record {
                memory.setUnsaved(record.key, nil)
            }
        }
        guard skipped.isEmpty else {
            throw BucketError(
                .refused,
                "\(bucket.location) cannot get the names whose blobs no reachable node has (\(skipped.count)); push or delete the content that `edgenode status` lists"
            )
        }
    }
}
