/// Writes deflate blocks as klauspost/compress does, and Go from 1.27 on. A Huffman code is reused for the
/// following blocks as long as a new one would save little.
struct ReusingBlockWriter {
    /// Blocks with fewer tokens than this may use the fixed codes.
    private static let fewTokens = 250
    private static let longestStored = 65_535

    var sink = BitWriter()
    private var literals = PrefixCode(symbols: DeflateTables.literalSymbols)
    private var spare = PrefixCode(symbols: DeflateTables.literalSymbols)
    private var distances = PrefixCode(symbols: DeflateTables.distanceSymbols)
    private var lengths = PrefixCode(symbols: 19)
    private var counts = SymbolCounts()
    private var header = CodeHeader()
    /// The header size in bits of the active code, whose block is still open, or 0 if no code is active.
    private var headerSize = 0
    /// Whether the active code has only literals.
    private var isForLiterals = false
    /// Releases before 1.18.1 list every symbol in the header of a code that the next block may use.
    private let listsAll: Bool
    /// A new code must save at least the fraction 2^-`saving` of the size.
    private let saving: Int

    /// - Parameter saving: 7 for levels below 7, and 8 otherwise.
    init(listsAll: Bool, saving: Int = 7) {
        self.listsAll = listsAll
        self.saving = saving
    }

    /// The active code, which the next block may reuse.
    var state: DeflateCheckpoint.Codes? {
        get {
            guard headerSize > 0 else { return nil }
            return DeflateCheckpoint.Codes(
                headerSize: headerSize, isForLiterals: isForLiterals, literals: literals.table.lengths,
                distances: distances.table.lengths)
        }
        set {
            headerSize = newValue?.headerSize ?? 0
            guard let newValue else { return }
            isForLiterals = newValue.isForLiterals
            literals.resume(newValue.literals)
            distances.resume(newValue.distances)
        }
    }

    /// - Parameters:
    ///   - uncompressed: The bytes that the tokens encode, or nil if they have left the encoder's window.
    ///   - isFlushed: Whether the stream is flushed after this block.
    mutating func write(
        _ tokens: [DeflateToken], uncompressed: UnsafeBufferPointer<UInt8>?, isFlushed: Bool
    ) {
        counts.count(tokens)
        if isForLiterals || !canReuse { endBlock() }
        let tokenCount = tokens.count + (isFlushed ? 1 : 0)
        let isWhole = listsAll && !isFlushed
        if !isWhole { counts.useDistance() }
        let uncompressed = uncompressed.flatMap { $0.count <= Self.longestStored ? $0 : nil }
        let stored = uncompressed.map { ($0.count + 5) * 8 } ?? .max
        if headerSize > 0 {
            // Only some releases count the end-of-block symbol.
            if isWhole { counts.setEnds(0) }
            let estimate = headerSize + counts.estimatedSize(of: tokenCount)
            let other =
                estimate + Int(literals.table.lengths[DeflateTables.endOfBlock]) + estimate >> saving
            var size =
                literals.table.size(counts.literals) + distances.table.size(counts.distances)
                + counts.furtherBits
            if other < size {
                endBlock()
                size = other
            }
            if tokenCount < Self.fewTokens, counts.fixedSize + 7 < size {
                if let uncompressed, stored <= size { return store(uncompressed) }
                return writeFixed(tokens)
            }
            if let uncompressed, stored <= size { return store(uncompressed) }
            counts.setEnds(1)
        }
        if headerSize == 0 {
            literals.assign(counts.literals, limit: 15)
            distances.assign(counts.distances, limit: 15)
            let listed =
                isWhole ? (DeflateTables.literalSymbols, DeflateTables.distanceSymbols) : counts.listed
            header.describe(literals.table.lengths[..<listed.0] + distances.table.lengths[..<listed.1])
            lengths.assign(header.counts, limit: 7)
            let size =
                header.size(lengths.table) + literals.table.size(counts.literals)
                + distances.table.size(counts.distances) + counts.furtherBits
            let fixed = counts.fixedSize
            if tokenCount < Self.fewTokens, fixed <= size {
                if let uncompressed, stored <= fixed { return store(uncompressed) }
                return writeFixed(tokens)
            }
            if let uncompressed, stored <= size { return store(uncompressed) }
            sink.write(header, lengths.table, listed: listed)
            headerSize = header.size(lengths.table)
            isForLiterals = false
        }
        sink.write(tokens, literals.table, distances.table)
        if isFlushed { endBlock() }
    }

    /// Writes a block that contains only literals.
    mutating func writeLiterals(_ uncompressed: UnsafeBufferPointer<UInt8>, isFlushed: Bool) {
        counts.count(uncompressed)
        let stored = (uncompressed.count + 5) * 8
        if uncompressed.count > 1024, counts.isNoise(of: uncompressed.count) { return store(uncompressed) }
        spare.assign(counts.literals, limit: 15)
        var estimate = spare.table.size(counts.literals)
        estimate += headerSize == 0 ? 70 * 8 : headerSize
        estimate += estimate >> saving
        if stored <= estimate { return store(uncompressed) }
        if headerSize > 0 {
            counts.setEnds(0)
            if !canReuse || estimate < literals.table.size(counts.literals) { endBlock() }
        }
        if headerSize == 0 {
            swap(&literals, &spare)
            header.describe(literals.table.lengths[...DeflateTables.endOfBlock] + [1])
            lengths.assign(header.counts, limit: 7)
            sink.write(header, lengths.table, listed: (DeflateTables.endOfBlock + 1, 1))
            headerSize = header.size(lengths.table)
            isForLiterals = true
        }
        sink.write(literals: uncompressed, literals.table)
        if isFlushed { endBlock() }
    }

    mutating func store(_ uncompressed: UnsafeBufferPointer<UInt8>) {
        endBlock()
        sink.store(uncompressed)
    }

    /// Writes the end of the stream.
    mutating func finish() {
        endBlock()
        sink.write(3, 3)
        sink.write(DeflateTables.endOfBlock, FixedCodes.literals)
        sink.align()
    }

    private mutating func writeFixed(_ tokens: [DeflateToken]) {
        endBlock()
        sink.writeFixedBlock(tokens)
    }

    private mutating func endBlock() {
        guard headerSize > 0 else { return }
        sink.write(DeflateTables.endOfBlock, literals.table)
        headerSize = 0
        isForLiterals = false
    }

    /// Whether the active code covers all counted symbols.
    private var canReuse: Bool {
        literals.table.has(counts.literals) && distances.table.has(counts.distances)
    }
}

extension SymbolCounts {
    /// Returns whether all byte values are about equally frequent.
    fileprivate func isNoise(of count: Int) -> Bool {
        let (mean, most) = (Double(count) / 256, Double(count * 2))
        var sum = 0.0
        for number in literals[..<256] {
            let difference = Double(number) - mean
            sum += difference * difference
            if sum >= most { return false }
        }
        return true
    }

    /// Estimates the size in bits with an optimal code. The result depends on single precision and on the
    /// order of the additions.
    fileprivate func estimatedSize(of tokenCount: Int) -> Int {
        var sum: Float = 0
        func add(_ numbers: ArraySlice<UInt32>, _ share: Float) {
            for number in numbers where number > 0 {
                let count = Float(number)
                sum += min(15, max(1, -Self.log2(count * share))) * count
            }
        }
        let share = 1 / Float(tokenCount)
        add(literals[..<DeflateTables.endOfBlock], share)
        sum += 15
        let matches = literals[(DeflateTables.endOfBlock + 1)...]
        add(matches, share)
        let matchCount = matches.reduce(0, +)
        if matchCount > 0 { add(distances[...], 1 / Float(matchCount)) }
        return Int(sum) + furtherBits
    }

    /// Approximates the base-2 logarithm from the bit pattern of `value`.
    private static func log2(_ value: Float) -> Float {
        let bits = Int32(bitPattern: value.bitPattern)
        let exponent = Float((bits >> 23 & 255) - 128)
        let part = Float(bitPattern: UInt32(bitPattern: (bits & -0x7f80_0001) + 127 << 23))
        return exponent + (((-0.34484843 * part + 2.02466578) * part) - 0.67487759)
    }
}
