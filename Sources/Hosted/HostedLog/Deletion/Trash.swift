import Support

/// The blobs of deleted manifests and module versions, which a node keeps so that the deletions can be undone. It is
/// derived from the tombstones. Times are in milliseconds since 1970.
package struct Trash: Sendable {
    /// How long a deletion can be undone.
    package static let lifetime: Int64 = 7 * 86_400_000

    private var blobs = CompactMap<Digest, (size: Int64, deleted: Int64)>()

    package init() {}

    package func contains(_ digest: Digest) -> Bool { blobs[digest] != nil }

    package func size(of digest: Digest) -> Int64? { blobs[digest]?.size }

    /// Adds the blobs of a name that no longer exists.
    package mutating func add(_ record: HostedRecord, deletedAt time: Int64) {
        for blob in record.ownBlobs {
            blobs[blob.digest] = (blob.size, max(time, blobs[blob.digest]?.deleted ?? 0))
        }
    }

    /// Removes and returns the blobs that were deleted up to a time.
    package mutating func remove(deletedUpTo time: Int64, except isKept: (Digest) -> Bool = { _ in false })
        -> [Digest]
    {
        let expired = blobs.keys.filter { blobs[$0]?.deleted ?? 0 <= time && !isKept($0) }
        for digest in expired { blobs[digest] = nil }
        return expired
    }

    /// Removes the oldest deletions that together free at least `bytes`.
    /// - Parameter isUsed: whether removing a blob would free nothing.
    /// - Returns: false if nothing is left to remove.
    package mutating func removeOldest(bytes: Int64, except isUsed: (Digest) -> Bool) -> Bool {
        var (rest, end) = (max(bytes, 1), Int64.min)
        let unused = blobs.keys.filter { !isUsed($0) }.compactMap { blobs[$0] }
        for blob in unused.sorted(by: { $0.deleted < $1.deleted }) where rest > 0 {
            (rest, end) = (rest - blob.size, blob.deleted)
        }
        return !remove(deletedUpTo: end, except: isUsed).isEmpty
    }
}

extension LogState {
    /// Returns the blobs of the names that were deleted after a time. It reads every tombstone.
    package func trash(deletedAfter time: Int64) -> Trash {
        var trash = Trash()
        for slot in table.slots where !slot.isCounted {
            guard let record = table.record(in: slot), record.legacyTime > time else { continue }
            trash.add(record, deletedAt: record.legacyTime)
        }
        return trash
    }
}
