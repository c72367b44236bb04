import Support

/// A 128-bit hash of a key. Swift seeds its hash function at random for each process, so clients cannot choose keys that
/// collide.
struct KeyFingerprint: Hashable, Sendable {
    private let first: Int
    private let second: Int

    init(_ key: HostedKey) {
        var hasher = Hasher()
        hasher.combine(key)
        var other = hasher
        other.combine(UInt8(1))
        (first, second) = (hasher.finalize(), other.finalize())
    }
}

/// The current record of each key, in order of position. Records are kept encoded, which takes a fifth of the memory.
struct RecordTable: Sendable {
    struct Slot: Sendable {
        /// The position of the record's change in this node's log.
        let position: UInt64
        fileprivate let page: UInt32
        fileprivate let offset: UInt32
        /// False once the key has changed again.
        fileprivate(set) var isCurrent = true
        /// Whether the record counts in the tables that `LogState` derives.
        fileprivate(set) var isCounted = false
    }

    private static let pageSize = 64 << 10

    /// Includes the superseded slots, until `retain` is called.
    private(set) var slots: [Slot] = []
    private var pages: [[UInt8]] = []
    private var indices = CompactMap<KeyFingerprint, UInt32>()

    var count: Int { indices.count }

    subscript(key: HostedKey) -> Slot? { indices[KeyFingerprint(key)].map { slots[Int($0)] } }

    /// Returns the slots after a position, including superseded ones.
    func slots(after position: UInt64) -> ArraySlice<Slot> {
        slots[slots.partitioningIndex { $0.position > position }...]
    }

    /// Returns nil if the slot is superseded.
    func record(in slot: Slot) -> HostedRecord? {
        guard slot.isCurrent else { return nil }
        var reader = WireReader(pages[Int(slot.page)][Int(slot.offset)...])
        return try? HostedRecord(uncheckedFrom: &reader)
    }

    /// Replaces the record of its key. The new one is not counted.
    mutating func append(_ record: HostedRecord, at position: UInt64) {
        var writer = WireWriter()
        record.write(to: &writer)
        if pages.last.map({ $0.count + writer.bytes.count > Self.pageSize }) ?? true {
            // Most nodes host little, so the first page grows on demand.
            pages.append([])
            if pages.count > 1 {
                pages[pages.count - 1].reserveCapacity(max(Self.pageSize, writer.bytes.count))
            }
        }
        let page = pages.count - 1
        if let last = indices.updateValue(UInt32(slots.count), forKey: KeyFingerprint(record.key)) {
            slots[Int(last)].isCurrent = false
        }
        slots.append(Slot(position: position, page: UInt32(page), offset: UInt32(pages[page].count)))
        pages[page] += writer.bytes
    }

    mutating func setCounted(_ key: HostedKey, _ isCounted: Bool) {
        if let index = indices[KeyFingerprint(key)] { slots[Int(index)].isCounted = isCounted }
    }

    /// Drops the superseded records, and those for which `isKept` is false.
    mutating func retain(where isKept: (HostedRecord, Slot) -> Bool) {
        var kept = RecordTable()
        // Each part is freed as soon as it is copied, so that the table is never in memory twice.
        indices = CompactMap()
        for slot in slots {
            if slot.page > 0 { pages[Int(slot.page) - 1] = [] }
            guard let record = record(in: slot), isKept(record, slot) else { continue }
            kept.append(record, at: slot.position)
            kept.slots[kept.slots.count - 1].isCounted = slot.isCounted
        }
        self = kept
    }
}
