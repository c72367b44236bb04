import Glibc

/// The metadata of a zip's entries, stored in a few flat arrays to keep the memory use of large zips low.
package struct ZipEntryTable: Sendable {
    struct Entry: Sendable {
        let nameRange: Range<Int>
        let flags: UInt16
        let method: UInt16
        let crc: UInt32
        let packed: Int64
        let unpacked: Int64
        /// Where the entry's local header begins in the file.
        let offset: Int64
    }

    private(set) var entries: [Entry] = []
    private var names: [UInt8] = []
    /// The digests, 32 bytes each, in the order of `entries`. The last entries may have none yet.
    private var digests: [UInt8] = []

    package var count: Int { entries.count }
    var nameByteCount: Int { names.count }
    /// The memory that the table takes, in bytes.
    var memorySize: Int64 { Int64(count * MemoryLayout<Entry>.stride + names.count + digests.count) }

    package func name(_ index: Int) -> ArraySlice<UInt8> { names[entries[index].nameRange] }
    package func digest(_ index: Int) -> ArraySlice<UInt8> { digests[(index * 32)..<(index * 32 + 32)] }

    package mutating func append(
        name: some Collection<UInt8>, flags: UInt16, method: UInt16, crc: UInt32, packed: Int64,
        unpacked: Int64,
        offset: Int64
    ) {
        let start = names.count
        names += name
        entries.append(
            Entry(
                nameRange: start..<names.count, flags: flags, method: method, crc: crc, packed: packed,
                unpacked: unpacked, offset: offset))
    }

    /// Sets the SHA-256 of the contents of the first entry that has no digest yet.
    package mutating func append(digest: some Sequence<UInt8>) { digests += digest }

    /// Returns the h1 of the files. If entries share a name, the last one's contents are used for all of
    /// them, as in the reference implementation.
    package func sum() -> ModuleHash {
        let order = names.withUnsafeBytes { names in
            (0..<count).sorted { left, right in
                guard let base = names.baseAddress else { return left < right }
                let (a, b) = (entries[left].nameRange, entries[right].nameRange)
                let difference = memcmp(base + a.lowerBound, base + b.lowerBound, min(a.count, b.count))
                return difference == 0 ? (a.count, left) < (b.count, right) : difference < 0
            }
        }
        var contents = order
        for position in order.indices.dropLast().reversed()
        where name(order[position]) == name(order[position + 1]) {
            contents[position] = contents[position + 1]
        }
        return ModuleHash(sortedFiles: zip(order, contents).lazy.map { (name($0), digest($1)) })
    }

    /// Returns the go.mod checksum of the file at `path`, or nil unless exactly one entry has that name.
    func sumOfGoMod(named path: [UInt8]) -> ModuleHash? {
        let found = entries.indices.filter { name($0).elementsEqual(path) }
        guard found.count == 1 else { return nil }
        return ModuleHash(sortedFiles: [(ArraySlice("go.mod".utf8), digest(found[0]))])
    }
}
