import ChunkStore
import HostedLog
import Logging
import Support

/// The blobs of deleted content on this node's disk.
extension LocalReplica {
    /// The store's age clock, which a jump of the system clock does not move.
    var ageTime: Int64 { store.environment.clock.milliseconds() }

    /// Deletes the blobs whose deletion is older than `Trash.lifetime`, or all of them.
    package func emptyTrash(all: Bool) async throws {
        // A corrupt blob cannot be restored, and would stay in the quarantine.
        var snapshot = memory.withLock { $0.trash }
        let corrupt = Set(snapshot.remove(deletedUpTo: .max) { store.quarantinedNames(of: $0) == nil })
        memory.withLock { memory in _ = memory.trash.remove(deletedUpTo: .max) { !corrupt.contains($0) } }
        let end = all ? .max : ageTime - Trash.lifetime
        let expired = memory.withLock { $0.trash.remove(deletedUpTo: end) }
        for digests in expired.batches(of: 1000) {
            var batch = RemovalBatch()
            batch.blobs = Set(digests)
            _ = try await writing.locked { try await store.remove(batch) { _ in true } }
        }
    }

    /// Lets a push take the space of deleted content while `body` runs, as `reserving` does.
    package func pushing<Value>(_ body: () async throws -> Value) async rethrows -> Value {
        memory.withLock { $0.activePushes += 1 }
        defer { memory.withLock { $0.activePushes -= 1 } }
        return try await body()
    }

    /// Lets the store evict the oldest deleted content, if hosted content is being written or needs a delta.
    /// - Returns: false if there is none.
    func releaseTrash(bytes: Int64) -> Bool {
        let isReleased = memory.withLock { memory -> Bool in
            guard memory.activePushes > 0 || !memory.reserved.isEmpty || StoreUse.isForOriginal else {
                return false
            }
            let uses = memory.state.uses
            return memory.trash.removeOldest(bytes: bytes) { uses.size(of: $0) != nil }
        }
        if isReleased { logger.notice("the store is full, so the oldest deletions can no longer be undone") }
        return isReleased
    }

    /// Returns those of the blobs that this node stores as hosted or deleted content.
    func recoverable(_ digests: [Digest]) async throws -> [HostedBlob] {
        let known = memory.withLock { memory in
            digests.filter { memory.keptSize(of: $0) != nil }
        }
        return try await store.look { view in
            try known.compactMap { digest in try view.size(of: digest).map { HostedBlob(digest, size: $0) } }
        }
    }
}

extension LocalReplica.Memory {
    /// Returns the size of a blob that existing or recently deleted content needs.
    func keptSize(of digest: Digest) -> Int64? { state.uses.size(of: digest) ?? trash.size(of: digest) }

    /// Applies a log entry, and moves the blobs of the names that it deletes to the trash.
    /// - Returns: the keys whose effective state may have changed.
    mutating func applyKeepingDeleted(_ entry: LogEntry, now: Int64) -> [HostedKey] {
        guard case .record(let record, _) = entry, record.value == nil else { return state.apply(entry) }
        // The deleting node's clock may be wrong, so a deletion that this node witnesses counts from now.
        let time = state.exists(record.key) ? now : min(now, record.legacyTime)
        let keys = state.apply(entry)
        for key in keys where time > now - Trash.lifetime && !state.exists(key) {
            if let deleted = state.record(key) { trash.add(deleted, deletedAt: time) }
        }
        return keys
    }
}
