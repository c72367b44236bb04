import Deflate
import Support

/// Turns the next bytes of an uncompressed stream into the bytes that they were decompressed from.
enum Piece: Sendable {
    case copy(Int)
    /// Drops bytes that were needed only as the lookahead of a run.
    case skip(Int)
    case deflate(DeflateRun)
    case zstd(Int, ZstdSettings, isLast: Bool)

    /// The most bytes that the pieces of one frame take before they are compressed.
    static let listLimit = 8 << 20
    static let countLimit = 100_000

    var length: Int {
        switch self {
        case .copy(let length), .skip(let length), .zstd(let length, _, _): length
        case .deflate(let run): run.length
        }
    }

    /// The approximate memory that the piece takes, in bytes.
    var size: Int { if case .deflate(let run) = self { 512 + run.correctionCount } else { 128 } }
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
            case 2: append(.deflate(try DeflateRun(from: &list)))
            default:
                append(
                    .zstd(number >> 2, try ZstdSettings(from: &list), isLast: try list.read(UInt8.self) == 1))
            }
        }
    }

    /// Applies the pieces to `bytes`, beginning at `start`.
    /// - Parameter zstd: compresses zstd pieces, which depend on their predecessors.
    func apply(
        to bytes: [UInt8], from start: Int,
        zstd: (UnsafeBufferPointer<UInt8>, ZstdSettings, _ isLast: Bool) throws -> [UInt8] = { _, _, _ in
            throw WireError.malformed("unexpected zstd piece")
        }
    ) throws -> [UInt8] {
        var (output, position, rebuilder) = ([UInt8](), start, RunRebuilder())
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
                    output += try zstd(part(length), settings, isLast)
                }
                position += piece.length
                guard output.count <= DeltaFrame.sizeLimit else { throw DeltaError.tooLarge }
            }
        }
        return output
    }
}
