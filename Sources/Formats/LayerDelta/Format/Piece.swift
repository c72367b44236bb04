import Deflate
import Support
import ZstdRebuild

/// Turns the next bytes of an uncompressed stream into the bytes that they were decompressed from.
enum Piece: Sendable {
    case copy(Int)
    /// Drops bytes that were needed only as the lookahead of a run.
    case skip(Int)
    case deflate(DeflateRun)
    case zstd(Int, ZstdSettings, isLast: Bool)
    /// Since format 2.
    case zstdRun(ZstdRun)

    /// The most bytes that the pieces of one frame take before they are compressed.
    static let listLimit = 8 << 20
    static let countLimit = 100_000

    var length: Int {
        switch self {
        case .copy(let length), .skip(let length), .zstd(let length, _, _): length
        case .deflate(let run): run.length
        case .zstdRun(let run): run.length
        }
    }

    /// The approximate memory that the piece takes, in bytes.
    var size: Int {
        switch self {
        case .deflate(let run): 512 + run.correctionCount
        case .zstdRun(let run): 256 + run.size
        case .copy, .skip, .zstd: 128
        }
    }

    /// Whether the piece depends on its predecessors.
    var isSerial: Bool {
        switch self {
        case .zstd, .zstdRun: true
        case .copy, .skip, .deflate: false
        }
    }

    var lookahead: Int { if case .deflate(let run) = self { run.lookahead } else { 0 } }
}

extension [Piece] {
    /// The number of bytes that the pieces consume.
    var length: Int { reduce(0) { $0 + $1.length } }

    func write(to writer: inout WireWriter) throws {
        var list = WireWriter()
        for piece in self {
            switch piece {
            case .copy(let length): list.writeNumber(length << 2)
            case .skip(let length): list.writeNumber(length << 2 | 1)
            case .deflate(let run):
                list.writeNumber(2)
                run.write(to: &list)
            case .zstd(let length, let settings, let isLast):
                list.writeNumber(length << 2 | 3)
                settings.write(to: &list)
                list.write(UInt8(isLast ? 1 : 0))
            case .zstdRun(let run):
                list.writeNumber(1 << 2 | 2)
                run.write(to: &list)
            }
        }
        guard list.count <= Piece.listLimit, count <= Piece.countLimit else { throw DeltaError.tooLarge }
        try Zstd.write(list.bytes, level: 9, to: &writer)
    }

    init(from reader: inout WireReader) throws {
        var list = WireReader(try Zstd.read(from: &reader, limit: Piece.listLimit))
        self = []
        while !list.isAtEnd {
            guard count < Piece.countLimit else { throw DeltaError.tooLarge }
            let number = try list.readCount(limit: DeltaFrame.sizeLimit << 2 | 3)
            switch number & 3 {
            case 0: append(.copy(number >> 2))
            case 1: append(.skip(number >> 2))
            case 2 where number >> 2 == 1: append(.zstdRun(try ZstdRun(from: &list)))
            case 2: append(.deflate(try DeflateRun(from: &list)))
            default:
                append(
                    .zstd(number >> 2, try ZstdSettings(from: &list), isLast: try list.read(UInt8.self) == 1))
            }
        }
    }

    /// Applies the pieces to `bytes`, beginning at `start`.
    /// - Parameter zstd: compresses zstd pieces, which depend on their predecessors.
    func apply(to bytes: [UInt8], from start: Int, zstd: SerialCompressor? = nil) throws -> [UInt8] {
        func compressor() throws -> SerialCompressor {
            guard let zstd else { throw WireError.malformed("unexpected zstd piece") }
            return zstd
        }
        var (output, position, rebuilder) = ([UInt8](), start, RunRebuilder())
        output.reserveCapacity(Swift.min(length, bytes.count))
        try bytes.withUnsafeBufferPointer { bytes in
            func part(before: Int = 0, _ count: Int) throws -> UnsafeBufferPointer<UInt8> {
                guard position >= before, position + count <= bytes.count else { throw WireError.truncated }
                return UnsafeBufferPointer(rebasing: bytes[position - before..<position + count])
            }
            for piece in self {
                switch piece {
                case .copy(let length): output += try part(length)
                case .skip: break
                case .deflate(let run):
                    output += try rebuilder.rebuild(
                        run, from: part(before: run.history, run.length + run.lookahead))
                case .zstd(let length, let settings, let isLast):
                    output += try compressor().compress(part(length), settings, isLast: isLast)
                case .zstdRun(let run): output += try compressor().compress(part(run.length), run)
                }
                position += piece.length
                guard output.count <= DeltaFrame.sizeLimit else { throw DeltaError.tooLarge }
            }
        }
        return output
    }
}
