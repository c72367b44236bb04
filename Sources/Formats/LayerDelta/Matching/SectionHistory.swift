import Support

/// The sections of the earlier diffs of a delta, from which later ones copy (Sources/Formats/delta-format.md).
///
/// Whatever occurs twice in a target yields the same literals and corrections twice. Copying those has the effect of
/// copying from the target, but the receiver has to keep only what was new.
struct SectionHistory: Sendable {
    /// The longest distance of a repeat, and the size at which the temporary file wraps around.
    static let distanceLimit = 512 << 20
    private static let prefixLimit = 512 << 10

    private let capacity: Int
    private var file: ScratchFile
    /// The number of bytes that have been appended.
    private(set) var end = 0
    /// For each kind of section, the last bytes that were not repeats. They are the dictionary for the next ones.
    private(set) var prefixes = [[UInt8]](repeating: [], count: Diff.sectionCount)

    init(in space: ScratchSpace, capacity: Int = distanceLimit) throws {
        (file, self.capacity) = (try ScratchFile(in: space), capacity)
    }

    /// The position of the oldest byte that can be read.
    var start: Int { max(0, end - capacity) }

    /// Blocks.
    /// - Parameter rest: the section without its repeats.
    mutating func append(_ section: [UInt8], rest: [UInt8], kind: Int) throws {
        var bytes = section[...]
        while case let part = bytes.prefix(capacity - end % capacity), !part.isEmpty {
            try file.write(part, at: Int64(end % capacity))
            (bytes, end) = (bytes.dropFirst(part.count), end + part.count)
        }
        guard !rest.isEmpty else { return }
        prefixes[kind] = Array(prefixes[kind].suffix(max(0, Self.prefixLimit - rest.count)))
        prefixes[kind] += rest[max(0, rest.count - Self.prefixLimit)...]
    }

    /// Blocks.
    func bytes(in range: Range<Int>) throws -> [UInt8] {
        guard range.lowerBound >= start, range.upperBound <= end else {
            throw WireError.malformed("a repeat lies outside of the history")
        }
        return try [UInt8](unsafeUninitializedCapacity: range.count) { bytes, count in
            while count < range.count {
                let offset = (range.lowerBound + count) % capacity
                let part = UnsafeMutableRawBufferPointer(bytes)[count..<range.count].prefix(capacity - offset)
                try file.file.read(into: UnsafeMutableRawBufferPointer(rebasing: part), at: Int64(offset))
                count += part.count
            }
        }
    }

    /// Reads a `PackedSection` of at most `limit` bytes, and appends it. Blocks.
    mutating func readSection(from reader: inout WireReader, kind: Int, limit: Int) throws -> [UInt8] {
        var repeats = WireReader(try Zstd.read(from: &reader, limit: limit / 2))
        let rest = try Zstd.read(from: &reader, limit: limit, prefix: prefixes[kind])
        var (section, unused) = ([UInt8](), WireReader(rest))
        while !repeats.isAtEnd {
            section += try unused.readBytes(repeats.readCount(limit: limit))
            let length = try repeats.readCount(limit: limit - section.count - unused.remaining)
            let source = try end - repeats.readCount(limit: Self.distanceLimit)
            section += try bytes(in: source..<source + length)
        }
        if section.isEmpty { section = rest } else { section += unused.rest }
        try append(section, rest: rest, kind: kind)
        return section
    }
}

/// A section of a diff that is ready to be compressed, independently of the others.
struct PackedSection: Sendable {
    /// Nil in version 1.
    var repeats: [UInt8]?
    var rest: [UInt8]
    var prefix: [UInt8] = []

    func write(level: Int32, to writer: inout WireWriter) throws {
        if let repeats { try Zstd.write(repeats, level: level, to: &writer) }
        // Indexing a long dictionary is not worth it for a few bytes. The receiver may use a longer one.
        try Zstd.write(rest, level: level, prefix: Array(prefix.suffix(16 * rest.count)), to: &writer)
    }
}
