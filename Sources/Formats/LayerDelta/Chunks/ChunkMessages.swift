import Support

/// A question about one part of an unpacked layer (Sources/Formats/chunk-format.md).
struct ChunkRequest: Sendable {
    enum Question: Sendable {
        /// Asks for a `PartList` with hashes of this many bytes.
        case groups(width: Int)
        /// Asks for the hashes of the chunks of the selected groups.
        case chunks(width: Int, groups: [Bool])
        /// Asks for the bytes of the selected nodes, unless they take more than `limit` when compressed. The nodes are
        /// the chunks of the split groups, and the other groups.
        case bytes(limit: Int, split: [Bool], missing: [Bool])
    }

    /// The first byte of a reply.
    enum Status: UInt8 {
        case answered = 0
        /// The part is not unpacked yet.
        case pending = 1
        case aboveLimit = 2
    }

    static let widths = 4...8
    /// The most nodes in a selection, which keeps a request within `ChunkSender.requestLimit`.
    static let nodeLimit = 24_000

    let variant: UInt32
    let part: Int
    let question: Question

    var encoded: [UInt8] {
        var writer = WireWriter()
        writer.write(variant)
        writer.writeNumber(part)
        switch question {
        case .groups(let width): writer.write([1, UInt8(width)])
        case .chunks(let width, let groups):
            writer.write([2, UInt8(width)])
            writer.writeSelection(groups)
        case .bytes(let limit, let split, let missing):
            writer.write(UInt8(3))
            writer.writeNumber(limit)
            writer.writeSelection(split)
            writer.writeSelection(missing)
        }
        return writer.bytes
    }
}

extension ChunkRequest {
    init(parsing bytes: [UInt8]) throws(WireError) {
        var reader = WireReader(bytes)
        func width() throws(WireError) -> Int {
            let width = Int(try reader.read(UInt8.self))
            guard Self.widths.contains(width) else { throw .malformed("a hash must have 4 to 8 bytes") }
            return width
        }
        (variant, part) = (try reader.read(), try reader.readCount(limit: PartList.partLimit))
        switch try reader.read(UInt8.self) {
        case 1: question = .groups(width: try width())
        case 2: question = .chunks(width: try width(), groups: try reader.readSelection())
        case 3:
            question = .bytes(
                limit: try reader.readCount(limit: ChunkSender.replyLimit), split: try reader.readSelection(),
                missing: try reader.readSelection())
        default: throw .malformed("unknown kind of chunk request")
        }
        try reader.expectEnd()
    }
}

/// Describes one part of an unpacked layer by the hashes of its groups.
struct PartList: Sendable {
    static let partLimit = 1 << 24
    /// The most bytes and chunks in a part.
    static let lengthLimit = 4 << 20
    static let chunkLimit = lengthLimit / ChunkTree.chunker.minimum
    /// One in this many groups has a sample.
    static let sampleSpacing = 4
    static let sampleWidth = 4

    /// The number of parts that the holder has unpacked, and whether those are all.
    var partCount: Int
    var isComplete: Bool
    /// Whether the layer's compression cannot be reproduced.
    var isOpaque: Bool
    var length: Int
    /// About how many bytes of the layer the part stands for.
    var packedLength: Int
    var checksum: UInt32
    var groups: [UInt64]
    /// The hashes of the first chunks of some groups. They show whether asking for all chunks would pay.
    var samples: [UInt64]

    func write(width: Int, to writer: inout WireWriter) {
        writer.write(UInt8((isComplete ? 1 : 0) | (isOpaque ? 2 : 0)))
        for number in [partCount, length, packedLength] { writer.writeNumber(number) }
        writer.write(checksum)
        writer.writeNumber(groups.count)
        writer.writeHashes(groups, width: width)
        writer.writeHashes(samples, width: Self.sampleWidth)
    }
}

extension PartList {
    init(width: Int, from reader: inout WireReader) throws(WireError) {
        let flags = try reader.read(UInt8.self)
        (isComplete, isOpaque) = (flags & 1 != 0, flags & 2 != 0)
        partCount = try reader.readCount(limit: Self.partLimit)
        length = try reader.readCount(limit: Self.lengthLimit)
        packedLength = try reader.readCount(limit: DeltaFrame.sizeLimit)
        checksum = try reader.read()
        let count = try reader.readCount(limit: Self.chunkLimit / ChunkTree.groupSizes.lowerBound)
        guard length > 0, count > 0 else { throw .malformed("a part is empty") }
        groups = try reader.readHashes(count, width: width)
        samples = try reader.readHashes((count - 1) / Self.sampleSpacing + 1, width: Self.sampleWidth)
        try reader.expectEnd()
    }
}

/// A part as alternating runs of bytes that the receiver holds and lacks.
struct PartLayout {
    /// The bytes at each end of a held run that belong to the dictionary.
    private static let context = 32 << 10

    /// The lengths of the runs. The first one is held, and may be empty.
    private(set) var runs = [0]

    mutating func append(_ length: Int, isMissing: Bool) {
        if isMissing != (runs.count % 2 == 0) { runs.append(0) }
        runs[runs.count - 1] += length
    }

    /// The ranges of the held or of the missing runs in the part.
    func ranges(missing: Bool) -> [Range<Int>] {
        var start = 0
        return runs.enumerated().compactMap { index, length in
            start += length
            return missing == (index % 2 == 1) ? start - length..<start : nil
        }
    }

    /// Returns the held bytes around the missing ones, with which those are compressed.
    /// - Parameter held: the held runs.
    static func dictionary(_ held: [ArraySlice<UInt8>]) -> [UInt8] {
        held.reduce(into: []) { bytes, run in
            bytes += run.prefix(context)
            bytes += run.dropFirst(context).suffix(context)
        }
    }
}

extension WireWriter {
    mutating func writeHashes(_ hashes: some Sequence<UInt64>, width: Int) {
        for hash in hashes { withUnsafeBytes(of: hash.bigEndian) { write($0.prefix(width)) } }
    }

    /// Writes the lengths of the alternating runs of false and true, or a bitmap if that is shorter.
    fileprivate mutating func writeSelection(_ selection: [Bool]) {
        var (layout, runs, bits) = (PartLayout(), WireWriter(), WireWriter())
        for isSelected in selection { layout.append(1, isMissing: isSelected) }
        runs.writeNumber(layout.runs.count << 1)
        for run in layout.runs { runs.writeNumber(run) }
        bits.writeNumber(selection.count << 1 | 1)
        for start in stride(from: 0, to: selection.count, by: 8) {
            bits.write(selection[start...].prefix(8).reversed().reduce(UInt8(0)) { $0 << 1 | ($1 ? 1 : 0) })
        }
        write(runs.count <= bits.count ? runs.bytes : bits.bytes)
    }
}

extension WireReader {
    /// The bytes of a hash beyond `width` are zero.
    mutating func readHashes(_ count: Int, width: Int) throws(WireError) -> [UInt64] {
        let bytes = try readBytes(count * width)
        return stride(from: bytes.startIndex, to: bytes.endIndex, by: width).map { start in
            bytes[start..<start + width].reduce(0) { $0 << 8 | UInt64($1) } << UInt64(64 - 8 * width)
        }
    }

    fileprivate mutating func readSelection() throws(WireError) -> [Bool] {
        let number = try readCount(limit: ChunkRequest.nodeLimit << 1 | 1)
        if number & 1 == 1 {
            let bits = Array(try readBytes((number >> 1 + 7) / 8))
            return (0..<number >> 1).map { bits[$0 / 8] >> ($0 % 8) & 1 == 1 }
        }
        var selection: [Bool] = []
        for index in 0..<number >> 1 {
            let count = try readCount(limit: ChunkRequest.nodeLimit - selection.count)
            selection += repeatElement(index % 2 == 1, count: count)
        }
        return selection
    }
}
