import BucketStore
import HostedLog
import ObjectStorage
import Support
import Synchronization

/// A client's write in progress, which holds the bucket's lock on its group.
final class BucketWrite: Sendable {
    fileprivate let failure = Mutex<(any Error)?>(nil)
    private let bucket: HostedBucket
    private let lock: BucketLock
    private let verified: Set<Digest>

    /// - Parameter verified: the blobs that were seen in the bucket under the lock.
    fileprivate init(_ bucket: HostedBucket, lock: BucketLock, verified: Set<Digest>) {
        (self.bucket, self.lock, self.verified) = (bucket, lock, verified)
    }

    /// Writes committed changes to the bucket. A failure is reported when the write ends.
    /// - Returns: whether it succeeded.
    @discardableResult
    func save(_ changes: [HostedChange]) async -> Bool {
        do {
            let keys = await bucket.unsaved(including: changes.map(\.key))
            do { try await bucket.save(keys, under: lock, verified: verified) } catch {
                // An upload may have taken longer than the lease.
                guard bucket.bucket.now >= lock.deadline else { throw error }
                try await bucket.locked(BucketLock.everything) { try await bucket.save(keys, under: $0) }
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
    private func attempt(_ step: () async throws -> Void) async throws -> Bool {
        let queues = bucket.settings.whenUnreachable == .queue
        if queues, remote.failure != nil { return false }
        do {
            try await remote.open()
            try await step()
            return true
        } catch let error as BucketError {
            writeFailure.withLock { $0 = error.description }
            guard queues else { throw ReplicationError.bucket(error.description) }
            return false
        }
    }

    /// Stores a blob that a client has uploaded, so that any node accepts a manifest that lists it.
    func add(_ digest: Digest, to group: HostedGroup) async throws {
        let isStored = hosted.memory.withLock {
            $0.state.uses.size(of: digest) != nil && $0.bucket?.has(digest) == true
        }
        try await attempt {
            // A client that sends a blob again may be repairing it, but this node need not know of the loss.
            let size = isStored ? try await bucket.size(of: BucketStore.key(of: digest)) : nil
            if size == nil { try await upload(digest) }
            try await bucket.put(BucketStore.key(ofUpload: digest, to: group.description), [])
        }
    }

    /// Uploads the blobs that a write needs, before it takes any lock.
    func prepare(_ blobs: [HostedBlob]) async throws {
        let unknown = hosted.memory.withLock { memory in
            blobs.filter {
                !memory.state.uploads.contains($0.digest)
                    && (memory.state.uses.size(of: $0.digest) == nil || memory.bucket?.has($0.digest) != true)
            }
        }
        try await attempt { _ = try await ensure(unknown) }
    }

    /// Saves the names that a restore has merged.
    func save(restored keys: [HostedKey]) async throws {
        await findUnsaved()
        try await attempt {
            try await read()
            try await flush(Set(keys)) { _, _ in }
        }
    }

    /// Runs `body` after this node has read all writes to the bucket, and while no other node writes to the group.
    /// - Parameter body: gets nil if the write is queued.
    func exclusively<Value>(
        _ group: HostedGroup, needing blobs: [HostedBlob], _ body: (BucketWrite?) async throws -> Value
    ) async throws -> Value {
        var (lock, write) = (BucketLock?.none, BucketWrite?.none)
        do {
            try await attempt {
                let held = try await acquire(String(Digest(of: group.description.utf8).hex.prefix(16)))
                lock = held
                if let missing = try await ensure(blobs).first {
                    throw HostingRefusal.missingBlob(missing, repository: group.description)
                }
                write = BucketWrite(self, lock: held, verified: Set(blobs.map(\.digest)))
            }
            let value = try await body(write)
            if let failure = write?.failure.withLock({ $0 }) { try await attempt { throw failure } }
            await findUnsaved()
            await lock?.release()
            return value
        } catch {
            // The blobs of a change that was not saved must be protected before their reservation ends.
            await findUnsaved()
            Task { [lock] in await lock?.release() }
            throw error
        }
    }

    private func acquire(_ scope: String) async throws -> BucketLock {
        let (lock, listing) = try await BucketLock.acquire(
            scope, in: BucketStore.log, of: bucket, for: Self.lease, waiting: Self.lockTimeout)
        do {
            try await read(listing)
            if !isRead { try await read() }
        } catch {
            Task { await lock.release() }
            throw error
        }
        return lock
    }

    func locked<Value>(_ scope: String, _ body: (BucketLock) async throws -> Value) async throws -> Value {
        let lock = try await acquire(scope)
        let result: Result<Value, any Error>
        do { result = .success(try await body(lock)) } catch { result = .failure(error) }
        await lock.release()
        return try result.get()
    }

    /// Returns those of the names, and of the names that they need, that the bucket lacks. The needed ones come first.
    func unsaved(including keys: [HostedKey]) async -> [HostedKey] {
        await findUnsaved()
        return hosted.memory.withLock { memory in
            var (found, seen) = ([HostedKey](), Set<HostedKey>())
            var pending = keys.reversed().map { (key: $0, isExpanded: false) }
            while let (key, isExpanded) = pending.popLast() {
                if isExpanded { found.append(key) }
                guard memory.bucket?.unsaved[key] != nil, seen.insert(key).inserted else { continue }
                let (repository, value) = (key.group.description, memory.state.record(key)?.value)
                let manifests = (value?.manifest?.children ?? []) + [value?.target].compactMap(\.self)
                pending.append((key, true))
                pending += manifests.map { (.manifest(repository: repository, $0), false) }
                pending += (value?.manifest?.blobs ?? []).map {
                    (.blob(repository: repository, $0.digest), false)
                }
            }
            return found
        }
    }

    /// Writes the records of unsaved names, after their blobs.
    /// - Throws: also if a blob is nowhere to be found. The names that do not need it are saved.
    func save(_ keys: [HostedKey], under lock: BucketLock, verified: Set<Digest> = []) async throws {
        let entries = hosted.memory.withLock { memory in
            keys.compactMap { key -> (record: HostedRecord, blobs: [HostedBlob])? in
                // A later change is saved by its own writer.
                guard let record = memory.state.record(key), let blobs = memory.bucket?.unsaved[key],
                    memory.state.position(of: key) ?? 0 <= memory.bucket?.position ?? 0
                else { return nil }
                return (record, blobs)
            }
        }
        let missing = try await ensure(entries.flatMap(\.blobs).filter { !verified.contains($0.digest) })
        var (records, skipped) = ([HostedRecord](), Set<HostedKey>())
        for (record, blobs) in entries {
            let manifests =
                (record.value?.manifest?.children ?? []) + [record.value?.target].compactMap(\.self)
            let isIncomplete = manifests.contains {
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
                for digest in memory.bucket?.setUnsaved(record.key, nil) ?? [] { memory.recount(digest) }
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
