import HostedLog
import ObjectStorage
import Support
import Synchronization

/// The records of hosted content in a bucket, as a set of immutable segments.
///
/// Records merge in any order and any number of times, so writers need not agree on a sequence, and several of them may
/// compact at once. Each segment is stored under two keys, so that the loss of one is noticed and can be repaired.
package final class BucketLog: Sendable {
    private struct State {
        var read: Set<String> = []
        var chain = SegmentChain()
        /// The number of gaps at the end of the last read. During a read, they are normal.
        var gapCount = 0
        /// The segments that have no intact object.
        var corrupt: Set<String> = []
        /// The segments that have one corrupt object.
        var damaged: Set<String> = []
        /// The segments that had only one object at the last repair.
        var single: Set<String> = []
        /// The segments that were read, and that a later listing lacked although this node had not merged them.
        var vanished: Set<String> = []
    }

    private static let (prefix, copyPrefix) = (BucketStore.log + "records-", BucketStore.log + "copy-")
    /// This many segments below the same size limit are merged into one. Larger ones stay as they are.
    private static let (fanIn, sizeClasses): (Int, [Int64]) = (16, [2 << 10, 32 << 10, 512 << 10])
    private static let segmentSize = 8 << 20
    /// A listing is no snapshot: it can miss both a new segment and those that are deleted just after it. So merged segments
    /// stay for longer than a request may take.
    private static let deletionDelay = Bucket.timeout + .seconds(1)

    private let bucket: Bucket
    private let state = Mutex(State())
    private let readsCopies: Bool

    /// The segments that this node has merged, the result, and when it may delete them.
    private let replaced = Mutex<[String: (result: String, due: ContinuousClock.Instant)]>([:])

    /// - Parameter readsCopies: whether to check the copies of intact segments too.
    package init(_ bucket: Bucket, readsCopies: Bool = false) {
        (self.bucket, self.readsCopies) = (bucket, readsCopies)
    }

    private static func copy(of key: String) -> String { copyPrefix + key.dropFirst(prefix.count) }

    /// Returns the sizes of the segments of which a listing has at least one object.
    package static func segments(in listing: [Bucket.Entry]) -> [String: Int64] {
        var sizes: [String: Int64] = [:]
        for entry in listing {
            guard let start = [prefix, copyPrefix].first(where: { entry.key.hasPrefix($0) }) else { continue }
            let name = entry.key.dropFirst(start.count)
            guard name.utf8.split(separator: UInt8(ascii: "-")).map(\.count) == [12, 32] else { continue }
            let key = prefix + name
            sizes[key] = max(sizes[key] ?? 0, entry.size)
        }
        return sizes
    }

    /// Returns the segments of which a listing has only the copy, sorted.
    package static func missingSegments(in listing: [Bucket.Entry]) -> [String] {
        Set(segments(in: listing).keys).subtracting(listing.map(\.key)).sorted()
    }

    /// Whether segments have disappeared since the last call. Another node has merged them, or they are lost.
    package func takeVanished() async throws -> Bool {
        let keys = state.withLock { $0.vanished }
        guard !keys.isEmpty else { return false }
        // The listing that lacked them may have been older than they are.
        let listed = Self.segments(in: try await bucket.list(BucketStore.log))
        state.withLock { $0.vanished.subtract(keys) }
        return keys.contains { listed[$0] == nil }
    }

    /// The segments that cannot be read, sorted.
    package var corruptSegments: [String] { state.withLock { $0.corrupt.sorted() } }

    package var chain: SegmentChain { state.withLock { $0.chain } }
    package var gapCount: Int { state.withLock { $0.gapCount } }

    /// Declares that the log no longer needs these segments, because their records were written again or given up.
    package func closeGaps(_ ids: Set<UInt64>) async throws {
        for bytes in RecordSegment.encode(
            try ids.sorted().map { try SegmentChain.link($0) }, size: Self.segmentSize)
        {
            try await put(Self.key(bytes, time: Int64(bucket.now.timeIntervalSince1970)), bytes)
        }
    }

    package func noteCorrupt(_ keys: [String]) {
        state.withLock { state in
            state.read.subtract(keys)
            state.corrupt.formUnion(keys)
        }
    }

    private static func hash(_ bytes: [UInt8]) -> Substring { Digest(of: bytes).hex.prefix(32) }

    private static func key(_ bytes: [UInt8], time: Int64) -> String {
        "\(prefix)\(time.zeroPadded(to: 12))-\(hash(bytes))"
    }

    /// Calls `merge` with the records of each new segment, the newest first.
    /// - Parameter listing: of the log's directory.
    /// - Returns: whether the log has lost segments without a replacement, as when the bucket was emptied.
    package func read(_ listing: [Bucket.Entry], merge: ([HostedRecord]) async -> Void) async throws -> Bool {
        var listing = listing
        for _ in 0..<8 {
            let keys = Set(Self.segments(in: listing).keys)
            let unread = state.withLock { keys.subtracting($0.read).subtracting($0.corrupt).sorted(by: >) }
            var isComplete = true
            for batch in unread.batches(of: 8) {
                let segments = try await Array(batch).concurrentMap(atOnce: 8) {
                    try await self.records(in: $0)
                }
                for (key, records) in zip(batch, segments) {
                    guard let records else {
                        isComplete = false
                        continue
                    }
                    await merge(records)
                    state.withLock { $0.chain.add(records) }
                    state.withLock { if !$0.corrupt.contains(key) { $0.read.insert(key) } }
                }
            }
            // A compaction writes its result under a later key before it deletes anything, so a new listing has it.
            let seemsEmptied = keys.isEmpty && state.withLock { !$0.read.isEmpty }
            if !isComplete || seemsEmptied { listing = try await bucket.list(BucketStore.log) }
            guard isComplete, !seemsEmptied || Self.segments(in: listing).isEmpty
            else { continue }
            let merged = replaced.withLock { $0 }
            return state.withLock { state in
                state.vanished.formUnion(state.read.subtracting(keys).filter { merged[$0] == nil })
                state.vanished.subtract(keys)
                state.damaged.formIntersection(keys)
                let isRepaired = !state.corrupt.isSubset(of: keys)
                state.corrupt.formIntersection(keys)
                state.read = isRepaired ? [] : state.read.intersection(keys)
                if seemsEmptied || isRepaired { state.chain = SegmentChain() }
                state.gapCount = state.chain.gaps.count
                return seemsEmptied || isRepaired
            }
        }
        throw BucketError(.unavailable, "\(bucket.location) lists objects that it does not have")
    }

    /// Returns nil if the segment is gone, and no records if it is corrupt.
    private func records(in key: String) async throws -> [HostedRecord]? { try await load(key)?.records }

    private func load(_ key: String) async throws -> (bytes: [UInt8], records: [HostedRecord])? {
        var intact: (bytes: [UInt8], records: [HostedRecord])?
        var isDamaged = false
        for object in [key, Self.copy(of: key)] where intact == nil || readsCopies {
            guard let bytes = try await bucket.bytes(of: object, limit: Int64(RecordSegment.byteLimit)) else {
                continue
            }
            if key.hasSuffix(Self.hash(bytes)), let records = try? RecordSegment.parse(bytes) {
                intact = (bytes, records)
            } else {
                isDamaged = true
            }
        }
        guard isDamaged else { return intact }
        if let intact {
            state.withLock { _ = $0.damaged.insert(key) }
            return intact
        }
        noteCorrupt([key])
        return ([], [])
    }

    /// The copy is written last and deleted first, so an interrupted operation does not look like a loss.
    private func put(_ key: String, _ bytes: [UInt8], under lock: BucketLock? = nil) async throws {
        try await bucket.put(key, bytes, before: lock?.deadline)
        try await bucket.put(Self.copy(of: key), bytes)
    }

    package func delete(_ key: String) async throws {
        try await bucket.delete(Self.copy(of: key))
        try await bucket.delete(key)
        state.withLock { _ = $0.read.remove(key) }
    }

    /// Returns the readable segments that have lost their first object or have a corrupt one, sorted.
    package func damagedSegments(in listing: [Bucket.Entry]) -> [String] {
        state.withLock { $0.damaged.union(Self.missingSegments(in: listing)).intersection($0.read).sorted() }
    }

    /// Rewrites the segments that have only one intact object. That includes those of 0.3.0, which writes no copies.
    /// - Parameter waits: whether a missing object must have been missing at the last call too, as it may be in transit.
    /// - Returns: the segments that were rewritten and had been damaged.
    package func repair(_ listing: [Bucket.Entry], waits: Bool) async throws -> [String] {
        let (objects, merged) = (Set(listing.map(\.key)), replaced.withLock { $0 })
        let damaged = damagedSegments(in: listing)
        let due = state.withLock { state in
            let single = state.read.filter {
                merged[$0] == nil && objects.contains($0) != objects.contains(Self.copy(of: $0))
            }
            defer { state.single = single }
            return state.damaged.union(waits ? single.intersection(state.single) : single)
        }
        var repaired: [String] = []
        for key in due.sorted() {
            if let bytes = try await load(key)?.bytes, !bytes.isEmpty {
                try await put(key, bytes)
                if damaged.contains(key) { repaired.append(key) }
            }
            state.withLock { _ = $0.damaged.remove(key) }
        }
        return repaired
    }

    /// Adds records whose blobs are in the bucket.
    package func append(_ records: [HostedRecord], under lock: BucketLock) async throws {
        for segment in RecordSegment.encode(records, size: Self.segmentSize) {
            let link = try chain.nextLink()
            let bytes = RecordSegment.appending(link, to: segment)
            let key = Self.key(bytes, time: Int64(bucket.now.timeIntervalSince1970))
            try await put(key, bytes, under: lock)
            state.withLock { $0.chain.add([link]) }
            state.withLock { _ = $0.read.insert(key) }
        }
    }

    /// Merges small segments that this node has read, and deletes those merged earlier and abandoned locks.
    package func compact(_ listing: [Bucket.Entry]) async throws {
        for key in BucketLock.abandoned(among: listing, in: BucketStore.log, now: bucket.now) {
            try await bucket.delete(key)
        }
        let (now, replaced) = (ContinuousClock.now, self.replaced.withLock { $0 })
        let (segments, due) = (Self.segments(in: listing), replaced.filter { $0.value.due <= now })
        // If the result is gone, its sources stay and are merged again.
        let obsolete = due.filter { segments[$0.value.result] != nil }.map(\.key)
        _ = try await obsolete.concurrentMap(atOnce: 8) { try await self.delete($0) }
        self.replaced.withLock { for key in due.keys { $0[key] = nil } }
        let read = state.withLock { state in
            segments.filter { state.read.contains($0.key) && replaced[$0.key] == nil }
        }
        for (limit, entries) in Dictionary(
            grouping: read, by: { entry in Self.sizeClasses.first { entry.value < $0 } })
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
        try await put(key, bytes)
        state.withLock { _ = $0.read.insert(key) }
        replaced.withLock { for source in keys { $0[source] = (key, .now + Self.deletionDelay) } }
    }
}
