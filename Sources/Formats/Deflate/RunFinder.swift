/// Finds the runs that rebuild deflate streams. It handles one stream at a time, and first tries what worked for the
/// last one.
package struct RunFinder {
    /// The uncompressed bytes at which a run ends with the next block.
    private static let runLength: Int64 = 2 << 20
    private static let blockLimit = 1 << 16
    /// zlib is left to the predictor, which covers its relatives too.
    private static let candidates = [UInt8(0), 4, 2].flatMap(StreamEncoder.candidates(extraFlags:)).filter {
        if case .zlib = $0 { false } else { true }
    }

    private var encoders: [StreamEncoder: any ExactEncoder] = [:]
    private var blocks = BlockCorrections()
    /// The encoder of the last run; nil if it was predicted.
    private var encoder: StreamEncoder?
    private var level = 6
    private var mark = DeflateCheckpoint()
    private var isFirstRun = true
    /// The number of compressed bytes that the runs so far rebuild.
    package private(set) var packedCount: Int64 = 0
    package private(set) var isDone = false

    package init() {}

    /// The number of uncompressed bytes that the runs so far cover.
    package var position: Int64 { mark.uncompressed }

    package mutating func beginStream() {
        (mark, packedCount, isFirstRun, isDone) = (DeflateCheckpoint(), 0, true, false)
    }

    /// Returns the runs of a whole stream, or nil if it cannot be reproduced.
    package mutating func runs(of packed: UnsafeBufferPointer<UInt8>, _ bytes: UnsafeBufferPointer<UInt8>)
        -> [DeflateRun]?
    {
        beginStream()
        var runs: [DeflateRun] = []
        while !isDone {
            let rest = UnsafeBufferPointer(rebasing: packed[Int(packedCount)...])
            guard let run = next(bytes, start: 0, total: Int64(bytes.count), packed: rest) else { return nil }
            runs.append(run)
        }
        return packedCount == packed.count && position == bytes.count ? runs : nil
    }

    /// Returns the next run, or nil if the stream cannot be reproduced from here on.
    /// - Parameters:
    ///   - bytes: the uncompressed bytes from `DeflateRun.historyLimit` before `position` until `lengthLimit` plus
    ///     twice `lookaheadLimit` after it, as far as the stream has them.
    ///   - start: the offset of `bytes` in the stream.
    ///   - total: the uncompressed length of the stream; `.max` if `bytes` does not reach its end.
    ///   - packed: the compressed bytes from `packedCount` on.
    package mutating func next(
        _ bytes: UnsafeBufferPointer<UInt8>, start: Int64, total: Int64, packed: UnsafeBufferPointer<UInt8>
    ) -> DeflateRun? {
        let window = InputWindow(bytes: bytes, start: start, total: total)
        defer { isFirstRun = false }
        if let encoder {
            if let run = reproduce(with: encoder, window, packed) { return run }
            guard isFirstRun else {
                // Related encoders write the same bytes until the data becomes compressible.
                for candidate in Self.candidates where candidate != encoder {
                    switch (encoder, candidate) {
                    case (.go(4...), .go(4...)), (.pgzip, .pgzip):
                        if let run = reproduce(with: candidate, window, packed) { return run }
                    default: continue
                    }
                }
                return nil
            }
        }
        let parsed = parse(window, packed)
        // The Go encoders end a stream with an empty block.
        let mayBeGo = isFirstRun && (parsed?.blocks.last.map { !$0.isLast || $0.length == 0 } ?? true)
        // The right level predicts all but a few tokens. Any level does so for incompressible data, whatever wrote it.
        if let parsed, !mayBeGo || parsed.bitCount < 6 * parsed.length,
            let run = predict(parsed, window, levels: [level], budget: parsed.bitCount / 4096 + 12)
        {
            return run
        }
        for candidate in Self.candidates where mayBeGo && candidate != encoder {
            if let run = reproduce(with: candidate, window, packed) { return run }
        }
        return parsed.flatMap {
            predict($0, window, levels: [level, 6, 9, 1, 5, 4, 7, 8, 2, 3], budget: $0.bitCount / 48 + 12)
        }
    }

    private mutating func reproduce(
        with name: StreamEncoder, _ window: InputWindow, _ packed: UnsafeBufferPointer<UInt8>
    ) -> DeflateRun? {
        let exact = encoders[name] ?? name.encoder(isFirst: true)
        encoders[name] = exact
        var (next, count, isLast) = (mark, 0, false)
        // The first block almost always rules out a wrong encoder.
        for length in isFirstRun ? [1, Self.runLength] : [Self.runLength]
        where !isLast && next.uncompressed < position + length {
            guard let run = exact.encode(window, from: &next, to: position + length),
                let original = packed.baseAddress, run.bytes.count <= packed.count - count,
                MatchLength.of(original + count, run.bytes, run.bytes.count) == run.bytes.count
            else { return nil }
            (count, isLast) = (count + run.bytes.count, run.isLast)
        }
        let length = Int((isLast ? window.total : next.uncompressed) - position)
        guard length <= DeflateRun.lengthLimit else { return nil }
        let run = DeflateRun(
            method: .exact(name, total: window.total, isLast: isLast), start: mark, length: length)
        next.uncompressed = position + Int64(length)
        (encoder, mark, packedCount, isDone) = (name, next, packedCount + Int64(count), isLast)
        return run
    }

    private struct Parsed {
        var blocks: [ParsedBlock] = []
        var length = 0
        var bitCount = 0
        /// The bits of the last block in the byte that it shares with the next.
        var partial: UInt8 = 0
    }

    private func parse(_ window: InputWindow, _ packed: UnsafeBufferPointer<UInt8>) -> Parsed? {
        var (parsed, reader) = (Parsed(), BitReader(bytes: packed, position: mark.bits))
        let limit = min(Int(window.end - position), DeflateRun.lengthLimit)
        while parsed.length < Self.runLength, parsed.blocks.last?.isLast != true {
            guard parsed.blocks.count < Self.blockLimit,
                let block = ParsedBlock(from: &reader, limit: limit - parsed.length)
            else { return nil }
            parsed.blocks.append(block)
            parsed.length += block.length
        }
        parsed.bitCount = reader.position
        reader.position &= ~7
        parsed.partial = UInt8(reader.read(parsed.bitCount & 7))
        return parsed
    }

    private mutating func predict(_ parsed: Parsed, _ window: InputWindow, levels: [Int], budget: Int)
        -> DeflateRun?
    {
        let (start, history) = (
            Int(position - window.start), Int(min(position, Int64(TokenPredictor.history)))
        )
        let bytes = UnsafeBufferPointer(rebasing: window.bytes[start - history..<start + parsed.length])
        var best: (level: Int, corrections: [UInt8])?
        for (index, level) in levels.enumerated() where !levels[..<index].contains(level) {
            let limit = best.map { $0.corrections.count - 1 } ?? min(budget, DeflateRun.correctionsLimit)
            if let found = blocks.corrections(
                of: parsed.blocks, level: level, bytes, from: history, budget: limit)
            {
                best = (level, found)
            }
        }
        guard let best else { return nil }
        let run = DeflateRun(
            method: .predicted(level: best.level, corrections: best.corrections), start: mark,
            length: parsed.length)
        mark.uncompressed += Int64(parsed.length)
        (mark.partial, mark.bits) = (parsed.partial, parsed.bitCount & 7)
        (encoder, level, isDone) = (nil, best.level, parsed.blocks.last?.isLast == true)
        packedCount += Int64(parsed.bitCount >> 3)
        return run
    }
}
