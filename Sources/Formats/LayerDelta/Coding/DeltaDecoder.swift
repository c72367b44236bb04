import Deflate
import Support

/// Rebuilds a layer from its delta and the bases. The delta is not trusted: memory is bounded, work is bounded by the
/// layer's size, and the last bytes are returned only if the layer has its digest.
package struct DeltaDecoder {
    /// Returns the next frame. If `waits` is false, it returns nil instead of waiting for one.
    package typealias FrameSource = (_ waits: Bool) async throws -> DeltaFrame?

    private enum Completed: Sendable {
        case uncompressed([UInt8])
        case pieces([Piece])
    }

    /// The most uncompressed bytes that may wait for their pieces.
    private static let backlogLimit = 48 << 20
    /// The memory that a zstd compressor takes at once for its tables. Its window fills gradually.
    private static let compressorSize = 24 << 20

    private let header: DeltaHeader
    private let resources: DeltaResources
    /// Nil for an unpacked layer, whose data frames have the bytes themselves.
    private let diffs: DiffReader?
    private var reading = SerialStage()
    private var frames: OrderedJobs<Completed>
    private var packs: OrderedJobs<[UInt8]>
    private let zstd = SerialCompressor()
    private var lastPackIsSerial = false
    private var hasCompressor = false
    private var hasEndFrame = false
    /// The number of bytes that further frames may expand to.
    private var budget: Int64
    /// The uncompressed bytes. Those before `consumed` are the history.
    private var (buffer, consumed) = ([UInt8](), 0)
    private var unchecked: [UInt8] = []
    private var hasher: DigestHasher
    /// The number of the layer's bytes that have been returned.
    package private(set) var position: Int64 = 0

    /// - Parameter bases: must include all that the header names.
    package init(_ header: DeltaHeader, bases: [BaseLayer], _ resources: DeltaResources) throws(DeltaError) {
        let named = header.bases.compactMap { digest in bases.first { $0.digest == digest } }
        guard named.count == header.bases.count else { throw .wrongSubject }
        self.init(header, diffs: DiffReader(header, bases: named, resources), resources)
    }

    init(_ header: DeltaHeader, diffs: DiffReader?, _ resources: DeltaResources) {
        (self.header, hasher) = (header, DigestHasher(header.target.algorithm))
        (self.diffs, self.resources) = (diffs, resources)
        (frames, packs) = (OrderedJobs(resources), OrderedJobs(resources))
        budget = 2 * GzipSource.mostGrown(header.size) + Int64(DeltaFrame.sizeLimit)
    }

    /// Stops the expansion of bases, which may take minutes.
    package func cancel() { diffs?.cancel() }

    /// Returns the next bytes of the layer, or nil at its end. If `source` throws, the call may be repeated.
    package mutating func next(from source: FrameSource) async throws -> [UInt8]? {
        while position < header.size {
            try Task.checkCancellation()
            if !hasEndFrame, !frames.isFull, let frame = try await source(frames.isEmpty && packs.isEmpty) {
                try start(frame)
            } else if !packs.isFull, !lastPackIsSerial || packs.isEmpty, frames.hasResult || !packs.hasResult,
                let completed = try await frames.next()
            {
                try process(completed)
            } else if let bytes = try await packs.next() {
                if let checked = try check(bytes) { return checked }
            } else if hasEndFrame {
                throw DeltaError.mismatch(at: position)
            }
        }
        return nil
    }

    private mutating func start(_ frame: DeltaFrame) throws {
        var reader = WireReader(frame.payload)
        switch frame.kind {
        case .header: throw WireError.malformed("the delta has two headers")
        case .end: hasEndFrame = true
        case .pack:
            let pieces = try [Piece](from: &reader)
            // The frames of an unpacked layer cross the link compressed, so padding must count too.
            if diffs == nil { budget -= Int64(frame.payload.count) }
            let weight = pieces.reduce(0) { $0 + $1.size }
            frames.start(weight: weight < 64 << 10 ? 0 : weight) { .pieces(pieces) }
        case .data:
            let pieces = try [Piece](from: &reader)
            let length = pieces.length
            if diffs == nil { budget -= Int64(max(0, frame.payload.count - length)) }
            try spend(on: pieces)
            frames.start(weight: 1 + max(length, frame.payload.count, pieces.reduce(0) { $0 + $1.size })) {
                [reader, diffs, resources, ticket = reading.ticket()] in
                let bytes = try await ticket.run {
                    try await resources.pool.run {
                        // The sections of one diff are in memory beside the result.
                        try resources.memory.require(length + 2 * min(length, Diff.lengthLimit))
                        return try diffs?.read(reader, limit: length)
                            ?? HeaderFilter.restore(Array(reader.rest), limit: length)
                    }
                }
                if pieces.count == 1, case .copy = pieces[0] { return .uncompressed(bytes) }
                return try await resources.pool.run {
                    try resources.memory.require(length)
                    return .uncompressed(try pieces.apply(to: bytes, from: 0))
                }
            }
        }
    }

    private mutating func spend(on pieces: [Piece]) throws(DeltaError) {
        // Every run and every zstd block costs time, however short it is.
        budget -= pieces.reduce(0) { $0 + Int64($1.length + $1.lookahead + 256) }
        for case .zstdRun(let run) in pieces { budget -= 256 * Int64(run.elementCount) }
        guard budget >= 0, pieces.length <= DeltaFrame.sizeLimit else { throw .tooLarge }
    }

    private mutating func process(_ completed: Completed) throws {
        switch completed {
        case .uncompressed(let bytes):
            let surplus = max(0, consumed - DeflateRun.historyLimit)
            buffer.removeFirst(surplus)
            consumed -= surplus
            guard buffer.count + bytes.count <= Self.backlogLimit else { throw DeltaError.tooLarge }
            try resources.memory.require(buffer.count + bytes.count)
            buffer += bytes
        case .pieces(let pieces):
            try spend(on: pieces)
            let (start, end) = (max(0, consumed - DeflateRun.historyLimit), consumed + pieces.length)
            guard end <= buffer.count else { throw WireError.truncated }
            let isSerial = pieces.contains(where: \.isSerial)
            let tables = isSerial && !hasCompressor ? Self.compressorSize : 0
            try resources.memory.require(2 * (end - start) + tables)
            hasCompressor = hasCompressor || isSerial
            let bytes = Array(buffer[start..<min(buffer.count, end + DeflateRun.lookaheadLimit)])
            lastPackIsSerial = isSerial
            packs.start(weight: pieces.reduce(1 + bytes.count) { $0 + $1.size }) {
                [history = consumed - start, zstd, resources] in
                try await resources.pool.run {
                    try pieces.apply(to: bytes, from: history, zstd: zstd)
                }
            }
            consumed = end
        }
    }

    /// Returns the blocks that these bytes complete, if they have their checksums.
    private mutating func check(_ bytes: [UInt8]) throws(DeltaError) -> [UInt8]? {
        unchecked += bytes
        let rest = header.size - position
        guard unchecked.count <= rest else { throw .mismatch(at: position) }
        let count =
            unchecked.count == rest
            ? unchecked.count : unchecked.count - unchecked.count % DeltaHeader.blockSize
        guard count > 0 else { return nil }
        let checked = Array(unchecked[..<count])
        unchecked = Array(unchecked[count...])
        for start in stride(from: 0, to: count, by: DeltaHeader.blockSize) {
            let offset = position + Int64(start)
            guard
                DeltaHeader.checksum(of: checked[start...].prefix(DeltaHeader.blockSize))
                    == header.checksums[Int(offset) / DeltaHeader.blockSize]
            else { throw .mismatch(at: offset) }
        }
        hasher.update(checked)
        guard count < rest || hasher.finalize() == header.target else { throw .mismatch(at: 0) }
        position += Int64(count)
        return checked
    }
}
