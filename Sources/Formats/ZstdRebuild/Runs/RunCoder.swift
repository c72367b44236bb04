import Support

/// Codes the elements of a zstd stream, and writes their bytes.
///
/// The sender passes the actual elements and the receiver passes nil. Both write the bytes with the same code, so the
/// sender knows whether the receiver will reproduce them.
struct RunCoder {
    let profile: SequenceProfile
    private let model: SequenceModel
    private let layout = LayoutCoder()
    private var writtenCorrections: [UInt8] = []
    private var unreadCorrections = WireReader([UInt8]())
    private var header = FrameHeader()
    private var isInFrame = false
    private var checksum = XXH64()
    /// The previous block, whose tables the next one may repeat.
    private var block = Block()
    /// The content so far, in the stream and in the frame.
    private var (position, framePosition) = (0, 0)
    /// Whether the previous block ended at a multiple of 512 bytes, as the tar headers of `zstd:chunked` do.
    private var alignment: Int { position % 512 == 0 ? 1 : 0 }

    init(_ profile: SequenceProfile) { (self.profile, model) = (profile, SequenceModel(profile: profile)) }

    /// Adds an element to the current run, and returns whether it can be reproduced.
    mutating func encode(_ element: ZstdReader.Element) throws -> Bool {
        try element.content.withUnsafeBytes { try code(element, content: $0) } == element.packed
    }

    mutating func finishRun(length: Int, elementCount: Int) -> ZstdRun {
        defer { writtenCorrections = [] }
        return ZstdRun(
            length: length, profile: profile, elementCount: elementCount, layout: layout.finish(),
            corrections: writtenCorrections)
    }

    mutating func decode(_ run: ZstdRun, content: UnsafeRawBufferPointer) throws -> [UInt8] {
        try require(run.profile == profile, "encoder")
        layout.load(run.layout)
        unreadCorrections = WireReader(run.corrections)
        var (output, start) = ([UInt8](), 0)
        for _ in 0..<run.elementCount {
            let before = position
            output += try code(nil, content: UnsafeRawBufferPointer(rebasing: content[start...]))
            start += position - before
        }
        try require(start == content.count, "content size")
        return output
    }

    /// - Parameter available: begins with the element's content.
    private mutating func code(_ actual: ZstdReader.Element?, content available: UnsafeRawBufferPointer)
        throws
        -> [UInt8]
    {
        if !isInFrame, layout.flag(actual?.kind == .header, .element, 0) {
            return try codeHeader(actual?.header ?? header)
        }
        let hasSize = isInFrame && header.sizeWidth > 0
        let expected = min(Block.sizeLimit, hasSize ? header.contentSize - framePosition : .max)
        let context = (hasSize ? 4 : 0) + (framePosition == 0 ? 2 : 0) + alignment
        let size =
            layout.flag(available.count == expected, .size, 8 + context)
            ? expected : codeSize(available.count)
        try require((0...min(Block.sizeLimit, available.count)).contains(size), "block size")
        let content = UnsafeRawBufferPointer(rebasing: available[..<size])
        (position, framePosition) = (position + size, framePosition + size)
        guard isInFrame else {
            try require(size > 0, "block size")
            return Array(content)
        }
        return try codeBlock(actual?.block, content: content)
    }

    private func codeSize(_ size: Int) -> Int {
        let padding = -position & 511
        return layout.flag(size & 511 == padding, .size, alignment)
            ? layout.number(size >> 9, .size, alignment) << 9 + padding : layout.number(size, .size, 2)
    }

    private mutating func codeHeader(_ actual: FrameHeader) throws -> [UInt8] {
        let flags = layout.number(actual.descriptor & 31, .header, 0)
        let sizeFlags = layout.number(actual.descriptor >> 5, .header, 1 + alignment)
        try require(flags < 32 && sizeFlags < 8, "frame header")
        header.descriptor = sizeFlags << 5 | flags
        header.contentSize = header.sizeWidth > 0 ? codeSize(actual.contentSize) : 0
        if !header.isSingleSegment {
            let context = 4 + min(40, floorLog2(header.contentSize)) + 64 * alignment
            let exponent = layout.number(actual.windowDescriptor >> 3, .header, context)
            header.windowDescriptor =
                (exponent << 3 | layout.number(actual.windowDescriptor & 7, .header, 255)) & 255
        }
        try require(header.windowSize <= 1 << 26, "window size")
        (isInFrame, framePosition, checksum) = (true, 0, XXH64())
        model.startFrame(windowSize: header.windowSize)
        return header.encoded
    }

    private mutating func codeBlock(_ actual: Block?, content: UnsafeRawBufferPointer) throws -> [UInt8] {
        let context = 1 + floorLog2(content.count)
        block.kind = try layout.choice(actual?.kind ?? .raw, .blockKind, context + 32 * alignment)
        block.isLast = layout.flag(actual?.isLast == true, .blockKind, context)
        let body: [UInt8]
        if block.kind == .compressed {
            block.sequences.items = try codeSequences(actual?.sequences.items, content: content)
            body =
                try codeLiterals(actual?.literals, block.sequences.literals(in: content))
                + codeTables(actual?.sequences)
        } else {
            try model.skip(content: content)
            body = Array(content.prefix(block.kind == .raw ? content.count : 1))
        }
        let size = block.kind == .rle ? content.count : body.count
        var output = [UInt8](
            littleEndian: size << 3 | block.kind.rawValue << 1 | (block.isLast ? 1 : 0), bytes: 3)
        output += body
        if header.hasChecksum {
            checksum.update(content)
            if block.isLast {
                output += [UInt8](littleEndian: Int(truncatingIfNeeded: checksum.value), bytes: 4)
            }
        }
        isInFrame = !block.isLast
        return output
    }

    private mutating func codeSequences(_ actual: [ZstdSequence]?, content: UnsafeRawBufferPointer) throws
        -> [ZstdSequence]
    {
        let corrections = try actual.map { try model.encode($0, content: content) } ?? []
        writtenCorrections += corrections
        let count = layout.number(corrections.count, .correctionCount, floorLog2(content.count) / 2)
        return try actual ?? model.decode(Array(unreadCorrections.readBytes(count)), content: content)
    }

    private mutating func codeLiterals(_ actual: LiteralsSection?, _ literals: [UInt8]) throws -> [UInt8] {
        let scale = 1 + floorLog2(literals.count)
        let kind = try layout.choice(actual?.kind ?? .raw, .literalsKind, scale + 32 * alignment)
        block.literals.kind = kind
        block.literals.sizeFormat =
            layout.number(actual?.sizeFormat ?? 0, .sizeFormat, scale + 32 * kind.rawValue) & 3
        if kind == .compressed { block.literals.table = try layout.table(actual?.table, literals: literals) }
        return try block.literals.encoded(literals)
    }

    private mutating func codeTables(_ actual: SequencesSection?) throws -> [UInt8] {
        let allSymbols = block.sequences.symbols()
        for (index, symbols) in allSymbols.enumerated() {
            guard let last = symbols.last else { break }
            let (alphabet, given) = (SequenceAlphabet.all[index], actual?.fields[index])
            let histogram = LayoutCoder.histogram(symbols, size: alphabet.ranges.count)
            let scale = histogram[Int(last)] == symbols.count ? 63 : floorLog2(symbols.count * symbols.count)
            var field = block.sequences.fields[index]
            field.mode = try layout.choice(given?.mode ?? .rle, .mode, index << 6 | scale)
            switch field.mode {
            case .predefined: field.table = alphabet.predefined
            case .rle: field.table = try FSETable(repeating: Int(last))
            case .compressed: field.table = try layout.table(given?.table, histogram: histogram, field: index)
            case .repeated: break
            }
            if let table = field.table {
                field.lastState = try layout.lastState(
                    given?.lastState ?? 0, of: last, in: table, histogram: histogram)
            }
            block.sequences.fields[index] = field
        }
        return try block.sequences.encoded(allSymbols)
    }
}

/// Rebuilds a zstd stream from its runs, which must be passed in order. The runs are not trusted.
package struct ZstdRebuilder {
    private var coder: RunCoder?

    package init() {}

    package mutating func rebuild(_ run: ZstdRun, content: UnsafeRawBufferPointer) throws -> [UInt8] {
        var current = coder.take() ?? RunCoder(run.profile)
        let bytes = try current.decode(run, content: content)
        coder = current
        return bytes
    }
}
