import Support

/// A hash table of names in flat arrays. Each name takes about 70 bytes, plus its unshared data such as a
/// checksum.
///
/// A name is identified by two hashes, 128 bits in total, keyed with a per-process secret. The text is not
/// stored, and an attacker cannot construct a collision.
package struct ReferenceCacheShard: Sendable {
    package struct Key: Sendable, Equatable {
        let first: UInt64
        let second: UInt64

        package init(first: UInt64, second: UInt64) {
            self.first = first
            self.second = second
        }
    }

    /// Milliseconds since 1970 in 48 bits, least significant part first.
    private typealias Time = (UInt16, UInt16, UInt16)

    /// Wide numbers are split into parts, so that an entry has no padding.
    private struct Entry {
        let first: (UInt32, UInt32)
        let second: (UInt32, UInt32)
        var learned, checked, used: Time
        var origin: UInt16 = 0
        var contentType: UInt8 = 0
        var metadata: UInt8 = 0
        /// The round of the last access, and the number of accesses in that round, capped at `usesNoted`.
        var round: UInt8 = 0
        var uses: UInt8 = 0
        /// The record's location. A length of 0 means that the blob is not a record.
        var pack, offset, length: UInt32
        /// The value of the `RecordVerifier`; `sealedFlag` selects its case.
        var proof: UInt32 = 0
        /// The offset of the entry's unshared data in `extras`, or `none`.
        var extras = Self.none

        static let none = UInt32.max
        static let sealedFlag: UInt8 = 0x08
        static let usedFlag: UInt8 = 0x80

        var verified: Verification { Verification(rawValue: Int(metadata & 3)) ?? .unverified }
        var access: Visibility { metadata & 4 != 0 ? .public : .private }
        var verifier: RecordVerifier { metadata & Self.sealedFlag != 0 ? .seal(proof) : .digest(proof) }

        /// - Returns: whether the access should be counted.
        mutating func use(at now: Int64, round: UInt8) -> Bool {
            used = parts(now)
            metadata |= Self.usedFlag
            if self.round != round { (self.round, uses) = (round, 0) }
            guard uses < usesNoted else { return false }
            uses += 1
            return true
        }
    }

    /// More accesses in one round make no difference to eviction.
    private static let usesNoted: UInt8 = 3
    private static let extrasBlock = 32 << 10

    /// The maximum size in bytes.
    private let limit: Int
    private var entries = BlockArray<Entry>(blockSize: 512)
    /// An open-addressing table of entry positions plus one; 0 marks a free slot.
    private var slots: [UInt32] = []
    /// The data of one entry never crosses the end of a block.
    private var extras = BlockArray<UInt8>(blockSize: Self.extrasBlock)
    private var deadExtras = 0
    private var hand = 0
    private var origins = Shared<Origin>()
    private var contentTypes = Shared<String?>()

    package init(limit: Int) { self.limit = limit }

    package var count: Int { entries.count }
    package var byteCount: Int {
        entries.count * MemoryLayout<Entry>.stride + slots.count * 4 + extras.count - deadExtras
    }

    // MARK: lookups

    package func cached(_ key: Key) -> CachedReference? { position(key).map { cached(entries[$0]) } }

    /// Returns a name's last access time, in milliseconds since 1970.
    package func lastUse(_ key: Key) -> Int64? { position(key).map { Self.joined(entries[$0].used) } }

    /// - Returns: the cached reference, and whether the access should be counted. Only the first few of each
    ///   round are.
    package mutating func use(_ key: Key, at now: Int64, round: UInt8) -> (CachedReference, counts: Bool)? {
        guard let position = position(key) else { return nil }
        let counts = entries[position].use(at: now, round: round)
        return (cached(entries[position]), counts)
    }

    /// Like `use`, but only for a record that is public and not unverified.
    mutating func usePublicRecord(_ key: Key, at now: Int64, round: UInt8) -> (
        RecordLocation, RecordVerifier, counts: Bool
    )? {
        guard let position = position(key) else { return nil }
        let entry = entries[position]
        guard entry.access == .public, entry.verified != .unverified, let location = Self.location(entry)
        else { return nil }
        return (location, entry.verifier, entries[position].use(at: now, round: round))
    }

    /// Records that the record at `slot` was verified against its digest.
    mutating func setSeal(_ seal: UInt32, of key: Key, at slot: RecordLocation) {
        guard let position = position(key), Self.location(entries[position]) == slot else { return }
        entries[position].proof = seal
        entries[position].metadata |= Entry.sealedFlag
    }

    // MARK: changing

    /// Adds or replaces an entry, evicting entries that were not used recently if necessary.
    /// - Returns: false if the entry does not fit the compact format or the size limit.
    @discardableResult
    package mutating func insert(_ cached: CachedReference, for key: Key, at now: Int64) -> Bool {
        remove(key)
        guard limit > 0, var entry = entry(cached, key, now) else { return false }
        let own = Self.ownBytes(cached)
        if !own.isEmpty { entry.extras = addExtras(own[...]) }
        if isFull { growSlots() }
        entries.append(contentsOf: CollectionOfOne(entry))
        put(entries.count - 1)
        while byteCount > limit, entries.count > 1 { evict() }
        guard byteCount <= limit else {
            removeEntry(0)
            return false
        }
        return true
    }

    /// Whether the next name needs more slots.
    private var isFull: Bool { (entries.count + 1) * 4 > slots.count * 3 }

    /// Like `insert`, for bulk loading. Evicts nothing and keeps an existing entry.
    /// - Returns: false if the shard is full.
    package mutating func load(_ cached: CachedReference, for key: Key, usedAt used: Int64) -> Bool {
        if position(key) != nil { return true }
        guard byteCount + 512 + (isFull ? slots.count * 4 : 0) <= limit else { return false }
        insert(cached, for: key, at: used)
        return true
    }

    package mutating func remove(_ key: Key) {
        if let position = position(key) { removeEntry(position) }
    }

    mutating func removeAll() { self = ReferenceCacheShard(limit: limit) }

    // MARK: slots

    private func position(_ key: Key) -> Int? {
        if slots.isEmpty { return nil }
        let (first, second) = (Self.halves(key.first), Self.halves(key.second))
        var slot = Int(first.0) & (slots.count - 1)
        while slots[slot] != 0 {
            let position = Int(slots[slot]) - 1
            if entries[position].first == first, entries[position].second == second { return position }
            slot = (slot + 1) & (slots.count - 1)
        }
        return nil
    }

    private mutating func put(_ position: Int) {
        var slot = home(position)
        while slots[slot] != 0 { slot = (slot + 1) & (slots.count - 1) }
        slots[slot] = UInt32(position + 1)
    }

    private func home(_ position: Int) -> Int { Int(entries[position].first.0) & (slots.count - 1) }

    private func slot(of position: Int) -> Int {
        var slot = home(position)
        while slots[slot] != UInt32(position + 1) { slot = (slot + 1) & (slots.count - 1) }
        return slot
    }

    private mutating func growSlots() {
        slots = [UInt32](repeating: 0, count: max(16, slots.count * 2))
        for position in entries.indices { put(position) }
    }

    private mutating func removeEntry(_ position: Int) {
        var hole = slot(of: position)
        var next = hole
        // Shift the following entries back, or probing would no longer find them.
        while true {
            next = (next + 1) & (slots.count - 1)
            guard slots[next] != 0 else { break }
            let home = home(Int(slots[next]) - 1)
            if (next - home) & (slots.count - 1) >= (next - hole) & (slots.count - 1) {
                slots[hole] = slots[next]
                hole = next
            }
        }
        slots[hole] = 0
        if entries[position].extras != Entry.none { deadExtras += ownCount(entries[position]) }
        let last = entries.count - 1
        if position != last {
            slots[slot(of: last)] = UInt32(position + 1)
            entries[position] = entries[last]
        }
        entries.removeLast()
        if deadExtras > 4096, deadExtras * 2 > extras.count { compact() }
    }

    /// Evicts one entry with the CLOCK algorithm: an entry used since the hand last passed gets a second
    /// chance.
    private mutating func evict() {
        // Never evict the newest entry, which is the last one.
        for _ in 0..<entries.count * 2 {
            if hand >= entries.count - 1 { hand = 0 }
            if entries[hand].metadata & Entry.usedFlag == 0 { break }
            entries[hand].metadata &= ~Entry.usedFlag
            hand += 1
        }
        if hand >= entries.count - 1 { hand = 0 }
        removeEntry(hand)
        // Skip the newest entry, which has just moved to this position.
        hand += 1
    }

    // MARK: entries

    private static func halves(_ value: UInt64) -> (UInt32, UInt32) {
        (UInt32(truncatingIfNeeded: value), UInt32(value >> 32))
    }
    private static func parts(_ value: Int64) -> Time {
        let value = UInt64(clamping: value)
        return (
            UInt16(truncatingIfNeeded: value), UInt16(truncatingIfNeeded: value >> 16),
            UInt16(clamping: value >> 32)
        )
    }
    private static func joined(_ parts: Time) -> Int64 {
        Int64(parts.2) << 32 | Int64(parts.1) << 16 | Int64(parts.0)
    }

    private static func location(_ entry: Entry) -> RecordLocation? {
        entry.length == 0
            ? nil
            : RecordLocation(
                pack: Int64(entry.pack), offset: Int64(entry.offset), length: Int64(entry.length))
    }

    /// Returns nil if a value does not fit the compact format.
    private mutating func entry(_ cached: CachedReference, _ key: Key, _ now: Int64) -> Entry? {
        guard let origin = origins.number(of: cached.origin, limit: 4096),
            let contentType = contentTypes.number(of: cached.contentType, limit: 256),
            cached.validator?.utf8.count ?? 0 <= 1024, cached.h1?.utf8.count ?? 0 < Own.packedSum - 1,
            (0..<1 << 48).contains(cached.learned), (0..<1 << 48).contains(cached.checked)
        else { return nil }
        var (pack, offset, length): (UInt32, UInt32, UInt32) = (0, 0, 0)
        var (proof, flag): (UInt32, UInt8) = (0, 0)
        if case .record(let location, let known) = cached.blob {
            guard let number = UInt32(exactly: location.pack), let start = UInt32(exactly: location.offset),
                let count = UInt32(exactly: location.length), count > 0
            else { return nil }
            (pack, offset, length) = (number, start, count)
            switch known {
            case .digest(let beginning): proof = beginning
            case .seal(let seal): (proof, flag) = (seal, Entry.sealedFlag)
            }
        }
        return Entry(
            first: Self.halves(key.first), second: Self.halves(key.second),
            learned: Self.parts(cached.learned),
            checked: Self.parts(cached.checked), used: Self.parts(now), origin: UInt16(origin),
            contentType: UInt8(contentType),
            metadata: UInt8(cached.verified.rawValue) | UInt8(cached.access.rawValue) << 2 | flag,
            pack: pack, offset: offset, length: length, proof: proof)
    }

    private func cached(_ entry: Entry) -> CachedReference {
        var own = Own()
        if entry.extras != Entry.none { own = Own(extras.run(from: Int(entry.extras))) }
        let blob: CachedReference.Blob
        if let location = Self.location(entry) {
            blob = .record(location, entry.verifier)
        } else if let digest = own.digest {
            blob = .other(digest, size: own.size)
        } else {
            preconditionFailure("a blob that is no record has its digest beside")
        }
        return CachedReference(
            learned: Self.joined(entry.learned), checked: Self.joined(entry.checked),
            origin: origins.values[Int(entry.origin)], validator: own.validator,
            contentType: contentTypes.values[Int(entry.contentType)],
            verified: entry.verified, access: entry.access, h1: own.h1, blob: blob)
    }

    /// Interns values that many names share and refers to them by number.
    private struct Shared<Value: Hashable & Sendable>: Sendable {
        private(set) var values: [Value] = []
        private var numbers: [Value: Int] = [:]

        /// Returns nil if the table is full.
        mutating func number(of value: Value, limit: Int) -> Int? {
            if let number = numbers[value] { return number }
            guard values.count < limit else { return nil }
            values.append(value)
            numbers[value] = values.count - 1
            return values.count - 1
        }
    }

    /// An entry's unshared data. The layout, with sizes in bytes: total length (2); lengths of the validator
    /// (2) and the checksum (1), each plus one, or 0 if absent; length of the digest key (1); those three
    /// values; and the blob's size (8) if there is a digest.
    private struct Own {
        static let headCount = 6
        /// In place of the checksum's length: it is `h1:` and 32 bytes in Base64, and only those bytes are stored.
        static let packedSum = 255
        var validator: String?
        var h1: String?
        var digest: Digest?
        var size: Int64 = 0

        init() {}

        init(_ bytes: ArraySlice<UInt8>) {
            var next = bytes.startIndex + Self.headCount
            func readBytes(_ count: Int) -> ArraySlice<UInt8> {
                defer { next += count }
                return bytes[next..<next + count]
            }
            let counts = bytes.prefix(Self.headCount)
            let validator = Int(UInt16(littleEndian: counts, at: 2))
            let (h1, digest) = (Int(counts[counts.startIndex + 4]), Int(counts[counts.startIndex + 5]))
            if validator > 0 { self.validator = String(decoding: readBytes(validator - 1), as: UTF8.self) }
            if h1 == Self.packedSum {
                self.h1 = "h1:" + Base64.encode(readBytes(32))
            } else if h1 > 0 {
                self.h1 = String(decoding: readBytes(h1 - 1), as: UTF8.self)
            }
            if digest > 0 {
                self.digest = Digest(key: Array(readBytes(digest)))
                size = Int64(littleEndian: readBytes(8), at: 0)
            }
        }
    }

    private static func ownBytes(_ cached: CachedReference) -> [UInt8] {
        var key: [UInt8] = []
        var size: Int64 = 0
        if case .other(let digest, let count) = cached.blob { (key, size) = (digest.key, count) }
        if cached.validator == nil, cached.h1 == nil, key.isEmpty { return [] }
        let validator = cached.validator.map { Array($0.utf8) }
        let packed = cached.h1.flatMap {
            $0.utf8.starts(with: "h1:".utf8) ? Base64.decode(Substring($0.utf8.dropFirst(3))) : nil
        }
        let isPacked = packed?.count == 32
        let h1 = isPacked ? packed : cached.h1.map { Array($0.utf8) }
        var bytes: [UInt8] = [0, 0]
        bytes += UInt16(validator.map { $0.count + 1 } ?? 0).littleEndianBytes
        bytes += [UInt8(isPacked ? Own.packedSum : h1.map { $0.count + 1 } ?? 0), UInt8(key.count)]
        bytes += validator ?? []
        bytes += h1 ?? []
        if !key.isEmpty { bytes += key + size.littleEndianBytes }
        bytes.replaceSubrange(0..<2, with: UInt16(bytes.count).littleEndianBytes)
        return bytes
    }

    private func ownCount(_ entry: Entry) -> Int {
        Int(UInt16(littleEndian: extras.run(from: Int(entry.extras)), at: 0))
    }

    /// - Returns: the offset of the bytes in `extras`.
    private mutating func addExtras(_ bytes: ArraySlice<UInt8>) -> UInt32 {
        if bytes.count > extras.roomInBlock {
            deadExtras += extras.roomInBlock
            extras.append(contentsOf: repeatElement(0, count: extras.roomInBlock))
        }
        extras.append(contentsOf: bytes)
        return UInt32(extras.count - bytes.count)
    }

    private mutating func compact() {
        let old = extras
        (extras, deadExtras) = (BlockArray(blockSize: Self.extrasBlock), 0)
        for position in entries.indices where entries[position].extras != Entry.none {
            let run = old.run(from: Int(entries[position].extras))
            let offset = addExtras(run.prefix(Int(UInt16(littleEndian: run, at: 0))))
            entries[position].extras = offset
        }
    }
}
