import Support

/// The instructions for rebuilding a part of a deflate stream from its uncompressed bytes.
package struct DeflateRun: Sendable {
    enum Method: Sendable {
        /// - total: the uncompressed length of the stream; `.max` while its end is far away.
        case exact(StreamEncoder, total: Int64, isLast: Bool)
        case predicted(level: Int, corrections: [UInt8])
    }

    /// The most uncompressed bytes in a run.
    package static let lengthLimit = 12 << 20
    /// The most bytes before a run that rebuilding it needs. This is at least the margin of every encoder.
    package static let historyLimit = 512 << 10
    package static let lookaheadLimit = 128 << 10
    static let correctionsLimit = 2 << 20

    let method: Method
    let start: DeflateCheckpoint
    /// The number of uncompressed bytes.
    package let length: Int

    /// The size of the corrections in bytes.
    package var correctionCount: Int { if case .predicted(_, let bytes) = method { bytes.count } else { 0 } }

    /// The number of bytes before the run that rebuilding it needs.
    package var history: Int {
        let limit = if case .exact = method { Self.historyLimit } else { TokenPredictor.history }
        return Int(min(start.uncompressed, Int64(limit)))
    }

    /// The number of bytes after the run that rebuilding it needs.
    package var lookahead: Int {
        guard case .exact(_, let total, _) = method else { return 0 }
        return Int(min(total - start.uncompressed - Int64(length), Int64(Self.lookaheadLimit)))
    }
}

extension DeflateRun {
    package func write(to writer: inout WireWriter) {
        writer.writeNumber(length)
        start.write(to: &writer)
        switch method {
        case .exact(let encoder, let total, let isLast):
            writer.write([encoder.code.0, encoder.code.1, isLast ? 1 : 0])
            writer.writeNumber(total == .max ? 0 : UInt64(total - start.uncompressed) - UInt64(length) + 1)
        case .predicted(let level, let corrections):
            writer.write([0, UInt8(level)])
            writer.writeBlock(corrections)
        }
    }

    package init(from reader: inout WireReader) throws(WireError) {
        length = try reader.readCount(limit: Self.lengthLimit)
        start = try DeflateCheckpoint(from: &reader)
        let code = (try reader.read(UInt8.self), try reader.read(UInt8.self))
        var total = Int64.max
        if code.0 == 0, TokenPredictor.levels.contains(Int(code.1)) {
            let corrections = try reader.readBlock(limit: Self.correctionsLimit)
            method = .predicted(level: Int(code.1), corrections: Array(corrections))
        } else if let encoder = StreamEncoder(code: code) {
            let (isLast, rest) = (try reader.read(UInt8.self) == 1, try reader.readCount(limit: 1 << 50))
            if rest > 0 { total = start.uncompressed + Int64(length + rest - 1) }
            method = .exact(encoder, total: total, isLast: isLast)
        } else {
            throw .malformed("unknown deflate encoder")
        }
        guard start.isPossible(in: total) else { throw .malformed("invalid deflate checkpoint") }
    }
}

extension DeflateCheckpoint {
    fileprivate func write(to writer: inout WireWriter) {
        writer.writeNumber(UInt64(uncompressed))
        writer.write(
            UInt8(bits) | (pending == nil ? 0 : 8) | (codes == nil ? 0 : 16) | (course == nil ? 0 : 32))
        if bits > 0 { writer.write(partial) }
        if let pending { for number in [pending.length, pending.distance] { writer.writeNumber(number) } }
        if let codes {
            writer.writeNumber(codes.headerSize)
            writer.write([codes.isForLiterals ? 1 : 0] + codes.literals + codes.distances)
        }
        if let course {
            for number in [course.sinceEntry, course.idle, course.skipped] { writer.writeNumber(number) }
        }
    }

    fileprivate init(from reader: inout WireReader) throws(WireError) {
        func number() throws(WireError) -> Int { try reader.readCount(limit: 1 << 16) }
        self.init()
        uncompressed = Int64(try reader.readNumber(limit: 1 << 50))
        let flags = try reader.read(UInt8.self)
        bits = Int(flags & 7)
        if bits > 0 { partial = try reader.read() }
        if flags & 8 != 0 { pending = Pending(length: try number(), distance: try number()) }
        if flags & 16 != 0 {
            codes = Codes(
                headerSize: try number(), isForLiterals: try reader.read(UInt8.self) == 1,
                literals: Array(try reader.readBytes(DeflateTables.literalSymbols)),
                distances: Array(try reader.readBytes(DeflateTables.distanceSymbols)))
        }
        if flags & 32 != 0 {
            course = EncoderState(sinceEntry: try number(), idle: try number(), skipped: try number())
        }
    }
}

/// Rebuilds runs, in any order. It reuses the encoders' tables.
package struct RunRebuilder {
    private var encoders: [StreamEncoder: any ExactEncoder] = [:]
    private var blocks = BlockCorrections()

    package init() {}

    /// Returns the compressed bytes that are complete at the end of the run.
    /// - Parameter bytes: exactly the run's history, its own bytes and its lookahead.
    package mutating func rebuild(_ run: DeflateRun, from bytes: UnsafeBufferPointer<UInt8>) throws(WireError)
        -> [UInt8]
    {
        switch run.method {
        case .exact(let name, let total, let isLast):
            let encoder = encoders[name] ?? name.encoder(isFirst: false)
            encoders[name] = encoder
            var mark = run.start
            let window = InputWindow(
                bytes: bytes, start: mark.uncompressed - Int64(run.history), total: total)
            let goal = isLast ? .max : mark.uncompressed + Int64(run.length)
            guard let encoded = encoder.encode(window, from: &mark, to: goal) else {
                throw .malformed("a deflate run does not end at a block boundary")
            }
            return encoded.bytes
        case .predicted(let level, let corrections):
            var sink = BitWriter(partial: run.start.partial, bits: run.start.bits)
            try blocks.write(corrections, level: level, bytes, from: run.history, to: &sink)
            return sink.drain()
        }
    }
}
