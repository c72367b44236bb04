import HostedLog
import ObjectStorage
import Support
import Synchronization

/// The records of hosted content in a bucket, as a set of immutable segments.
///
/// Records merge in any order and any number of times, so writers need not agree on a sequence, and several of them may
/// compact at once.
package final class BucketLog: Sendable {
    private static let prefix = BucketStore.log + "records-"
    /// This many segments below the same size limit are merged into one. Larger ones stay as they are.
    private static let (fanIn, sizeClasses): (Int, [Int64]) = (16, [2 << 10, 32 << 10, 512 << 10])
    private static let segmentSize = 8 << 20
    /// A listing is no snapshot: it can miss both a new segment and those that are deleted just after it. So merged segments
    /// stay for longer than a request may take.
    private static let deletionDelay = Bucket.timeout + .seconds(1)

    private let bucket: Bucket
    private let state = Mutex((read: Set<String>(), corrupt: Set<String>()))

    /// The segments that this node has merged, and when it may delete them.
    private let replaced = Mutex<[String: ContinuousClock.Instant]>([:])

    package init(_ bucket: Bucket) { self.bucket = bucket }

    /// The segments that cannot be read, sorted.
    package var corruptSegments: [String] { state.withLock { $0.corrupt.sorted() } }

    private static func hash(_ bytes: [UInt8]) -> Substring { Digest(of: bytes).hex.prefix(32) }

    private static func key(_ bytes: [UInt8], time: Int64) -> String {
        "\(prefix)\(String(repeating: "0", count: max(0, 12 - "\(time)".count)))\(time)-\(hash(bytes))"
    }

    /// Calls `merge` with the records of each new segment, the newest first.
    /// - Parameter listing: of the log's directory.
    /// - Returns: whether the log has lost segments without a replacement, as when the bucket was emptied.
    package func read(_ listing: [Bucket.Entry], merge: ([HostedRecord]) async -> Void) async throws -> Bool {
        var listing = listing
        for _ in 0..<8 {
            let keys = Set(listing.map(\.key).filter { $0.hasPrefix(Self.prefix) })
            var unread = state.withLock { keys.subtracting($0.read).subtracting($0.corrupt).sorted(by: >) }[
                ...]
            var isComplete = true
            while case let batch = Array(unread.prefix(8)), !batch.isEmpty {
                unread = unread.dropFirst(batch.count)
                for (key, records) in zip(
                    batch, try await batch.concurrentMap(atOnce: 8) { try await self.records(in: $0) })
                {
                    guard let records else {
                        isComplete = false
                        continue
                    }
                    await merge(records)
                    state.withLock { if !$0.corrupt.contains(key) { $0.read.insert(key) } }
                }
            }
            // A compaction writes its result under a later key before it deletes anything, so a new listing has it.
            let seemsEmptied = keys.isEmpty && state.withLock { !$0.read.isEmpty }
            if !isComplete || seemsEmptied { listing = try await bucket.list(BucketStore.log) }
            guard isComplete, !seemsEmptied || !listing.contains(where: { $0.key.hasPrefix(Self.prefix) })
            else { continue }
            return state.withLock { state in
                let isRepaired = !state.corrupt.isSubset(of: keys)
                state.corrupt.formIntersection(keys)
                state.read = isRepaired ? [] : state.read.intersection(keys)
                return seemsEmptied || isRepaired
            }
        }
        throw BucketError(.unavailable, "\(bucket.location) lists objects that it does not have")
    }

    /// Returns nil if the segment is gone, and no records if it is corrupt.
    private func records(in key: String) async throws -> [HostedRecord]? {
        guard let bytes = try await bucket.bytes(of: key, limit: Int64(RecordSegment.byteLimit)) else {
            return nil
        }
        if key.hasSuffix(Self.hash(bytes)), let records = try? RecordSegment.parse(bytes) { return records }
        state.withLock { state in
            state.read.remove(key)
            state.corrupt.insert(key)
        }
        return []
    }

    /// Adds records whose blobs are in the bucket.
    package func append(_ records: [HostedRecord], under lock: BucketLock) async throws {
        for bytes in RecordSegment.encode(records, size: Self.segmentSize) {
            let key = Self.key(bytes, time: Int64(bucket.now.timeIntervalSince1970))
            try await bucket.put(key, bytes, before: lock.deadline)
            state.withLock { _ = $0.read.insert(key) }
        }
    }

    /// Merges small segments that this node has read, and deletes those merged earlier and abandoned locks.
    package func compact(_ listing: [Bucket.Entry]) async throws {
        for key in BucketLock.abandoned(among: listing, in: BucketStore.log, now: bucket.now) {
            try await bucket.delete(key)
        }
        let (now, replaced) = (ContinuousClock.now, self.replaced.withLock { $0 })
        let due = replaced.filter { $0.value <= now }.map(\.key)
        _ = try await due.concurrentMap(atOnce: 8) { try await self.bucket.delete($0) }
        self.replaced.withLock { for key in due { $0[key] = nil } }
        let read = state.withLock { state in
            listing.filter { state.read.contains($0.key) && replaced[$0.key] == nil }
        }
        for (limit, entries) in Dictionary(
            grouping: read, by: { entry in Self.sizeClasses.first { entry.size < $0 } })
        {
            guard let limit, entries.count >= Self.fanIn else { continue }
            try await merge(
                entries.map(\.key).sorted().prefix(min(1024, Self.segmentSize / Int(limit))).map(\.self))
        }
    }

    private func merge(_ keys: [String]) async throws {
        var merged: [HostedKey: HostedRecord] = [:]
        for records in try await keys.concurrentMap(atOnce: 8, { try await self.records(in: $0) }) {
            // Another node is compacting, or the segment is corrupt.
            guard let records, !records.isEmpty else { return }
            for record in records { merged[record.key] = merged[record.key]?.merged(with: record) ?? record }
        }
        // Nodes that merge the same segments write the same object.
        let records = merged.values.map { (name: $0.key.description, record: $0) }.sorted {
            $0.name < $1.name
        }.map(\.record)
        guard let last = keys.last.flatMap({ Int64($0.dropFirst(Self.prefix.count).prefix(12)) }),
            let bytes = RecordSegment.encode(records, size: .max).first
        else { return }
        let key = Self.key(bytes, time: last + 1)
        try await bucket.put(key, bytes)
        state.withLock { _ = $0.read.insert(key) }
        replaced.withLock { for key in keys { $0[key] = .now + Self.deletionDelay } }
    }
}
