import Support

/// Identifies one write to a key.
package struct WriteID: Hashable, Comparable, Sendable {
    /// The writer of the names that were adopted from references or from the lists of an earlier release. Its counter
    /// is the time of the change, so that all nodes adopt the same change as the same write.
    package static let legacyWriter: UInt64 = 0

    /// A random ID; see `Author`. It does not identify a node.
    package let writer: UInt64
    /// Increases with each write of this writer to the key. It starts at the time of the push, so it is lower than
    /// the time of the write only if that restores an earlier push.
    package let counter: UInt64

    package init(writer: UInt64, counter: UInt64) { (self.writer, self.counter) = (writer, counter) }

    package static func < (left: WriteID, right: WriteID) -> Bool {
        (left.writer, left.counter) < (right.writer, right.counter)
    }
}

/// One write to a key.
package struct HostedVersion: Hashable, Sendable {
    package var id: WriteID
    package var presence: Presence
    package var value: HostedValue
    /// The writer's wall clock, in milliseconds since 1970. It orders only writes that did not see each other.
    package var time: Int64
    /// Like `time`, but later than that of every write that this one replaced. Earlier releases order by it.
    package var legacyTime: Int64
    /// For a write-once name, the number of nodes that agreed that it was unused; otherwise 0.
    package var witnesses: UInt8
}

/// The state of one key: a multi-value register with a version vector.
///
/// A write replaces all writes that its node had seen. Writes that did not see each other are all kept, and every node
/// chooses the same `winner` among them. `merged(with:)` is commutative, associative and idempotent, so nodes converge
/// in whatever order they exchange records.
package struct HostedRecord: Hashable, Sendable {
    package var key: HostedKey
    /// The last write of each writer that this record has seen, sorted by writer.
    package var seen: [WriteID]
    /// The writes that no other has replaced, sorted by ID.
    package var versions: [HostedVersion]

    package init(_ key: HostedKey) { (self.key, seen, versions) = (key, [], []) }

    func counter(of writer: UInt64) -> UInt64 { seen.first { $0.writer == writer }?.counter ?? 0 }

    package func merged(with other: HostedRecord) -> HostedRecord {
        var merged = HostedRecord(key)
        for id in (seen + other.seen).sorted() {
            if merged.seen.last?.writer == id.writer { merged.seen.removeLast() }
            merged.seen.append(id)
        }
        for version in versions {
            if let twin = other.versions.first(where: { $0.id == version.id }) {
                // Two nodes can adopt one legacy change with different details.
                let isOwn = twin == version || version.encoded.lexicographicallyPrecedes(twin.encoded)
                merged.versions.append(isOwn ? version : twin)
            } else if other.counter(of: version.id.writer) < version.id.counter {
                merged.versions.append(version)
            }
        }
        merged.versions += other.versions.filter { counter(of: $0.id.writer) < $0.id.counter }
        merged.versions.sort { $0.id < $1.id }
        return merged
    }

    /// The write that is in effect. Of concurrent writes the latest wins, but of those to a write-once name the one
    /// with the most witnesses, and then the earliest.
    package var winner: HostedVersion? {
        guard versions.count > 1 else { return versions.first }
        let live = versions.filter { $0.presence == .live }
        // A protection wins against its concurrent removal.
        if case .protection = key, let first = live.first { return first }
        let latest = versions.filter { live.isEmpty || $0.presence != .released }
            .max { ($0.time, $0.id) < ($1.time, $1.id) }
        guard latest?.presence == .live else { return latest }
        let writeOnce = live.filter { $0.witnesses > 0 }
        return writeOnce.min { ($1.witnesses, $0.time, $0.id) < ($0.witnesses, $1.time, $1.id) } ?? latest
    }

    /// The value of the winner, unless that is a deletion.
    package var value: HostedValue? { winner.flatMap { $0.presence == .live ? $0.value : nil } }

    /// The concurrent writes that lost and have other contents than the winner.
    package var losers: [HostedVersion] {
        guard versions.count > 1, let value else { return [] }
        return versions.filter {
            $0.presence == .live
                && ($0.value.target != value.target || $0.value.module?.sum != value.module?.sum)
        }
    }

    /// The time under which earlier releases know this state.
    package var legacyTime: Int64 { versions.map(\.legacyTime).max() ?? 0 }

    /// When a client last pushed the name. A restore does not change it.
    package var pushTime: Int64 {
        versions.map { $0.id.counter < $0.time ? Int64($0.id.counter) : $0.legacyTime }.max() ?? 0
    }
}

/// A write that has not been given an ID yet.
package struct HostedChange: Hashable, Sendable {
    package var key: HostedKey
    package var presence: Presence
    package var value: HostedValue
    package var isWriteOnce: Bool
    /// The time of the original push if the change restores one, in milliseconds since 1970.
    package var pushTime: Int64?

    package init(_ key: HostedKey, _ presence: Presence, _ value: HostedValue, isWriteOnce: Bool = false) {
        (self.key, self.presence, self.value, self.isWriteOnce) = (key, presence, value, isWriteOnce)
    }
}

/// The origin of a write.
///
/// A write claims to have seen all earlier writes with its writer ID. That is false on a cloned or reverted node, so
/// IDs should not be reused. But each ID stays in the record forever, and nodes refuse a record with more than 4,096.
/// A name therefore gets longer-lived IDs the more it has.
package struct Author: Sendable {
    /// The ID of the log, which its copies share.
    package var writer: UInt64
    /// An ID that is new at each start. Only a snapshot that includes memory shares it.
    package var run: UInt64?
    /// An ID that is used only once for each key.
    package var unique: UInt64?
    /// In milliseconds since 1970.
    package var time: Int64
    /// The number of nodes, including this one, whose state was known when the write was checked.
    package var witnesses: Int

    package init(writer: UInt64, time: Int64, witnesses: Int = 1) {
        (self.writer, self.time, self.witnesses) = (writer, time, witnesses)
    }

    fileprivate func writerID(for change: HostedChange, to record: HostedRecord) -> UInt64 {
        let needsUnique = change.pushTime != nil || change.isWriteOnce && record.value != change.value
        if let unique, record.seen.count < (needsUnique ? 1024 : 8) { return unique }
        if let run, record.seen.count < 256 || record.counter(of: run) > 0 { return run }
        return writer
    }
}

extension HostedRecord {
    /// The highest time and counter that a record may have. Both can be incremented without overflow.
    static let timeLimit: Int64 = 1 << 50

    /// Returns the record in which `change` replaces all writes of this one.
    package func applying(_ change: HostedChange, by author: Author) -> HostedRecord {
        let time = min(max(author.time, 1), Self.timeLimit)
        let writer = author.writerID(for: change, to: self)
        // Starting at the time lets the later write win if two copies of a node share the writer ID.
        let start = writer == author.unique ? change.pushTime ?? time : time
        let next = min(max(counter(of: writer) + 1, UInt64(clamping: start)), UInt64(Self.timeLimit))
        let id = WriteID(writer: writer, counter: next)
        // Repeating a write must not weaken it in a conflict.
        let witnesses = max(1, author.witnesses, value == change.value ? Int(winner?.witnesses ?? 0) : 0)
        var record = HostedRecord(key)
        record.seen = (seen.filter { $0.writer != id.writer } + [id]).sorted()
        record.versions = [
            HostedVersion(
                id: id, presence: change.presence, value: change.value, time: time,
                legacyTime: min(max(time, legacyTime + 1), Self.timeLimit),
                witnesses: change.isWriteOnce ? UInt8(clamping: witnesses) : 0)
        ]
        return record
    }
}
