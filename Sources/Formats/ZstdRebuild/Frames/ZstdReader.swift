import CZstd
import Support

/// Splits a zstd stream into frame headers and blocks, and decompresses them.
///
/// Bytes outside frames count as content. A skippable frame that begins with a frame is opened, because `zstd:chunked`
/// stores its manifests that way. Deltas refer to this content, so its definition is part of their format.
package final class ZstdReader {
    package typealias Source = (Range<Int64>) throws -> [UInt8]

    struct Element {
        enum Kind: Int { case stored, header, block }

        var kind: Kind
        /// The element in the stream. The last block of a frame includes the checksum.
        var packed: [UInt8]
        var content: [UInt8]
        var header = FrameHeader()
        var block = Block()
    }

    private let source: Source
    private let size: Int64
    private let context: OpaquePointer
    /// The number of further bytes that the stream may expand to.
    private var budget: Int64
    private var buffered = ArraySlice<UInt8>()
    private var offset: Int64 = 0
    private var storedEnd: Int64 = 0
    private var frame: FrameHeader?
    private var block = Block()
    private var surplus: [UInt8] = []
    private var scratch = [UInt8](repeating: 0, count: Block.sizeLimit + 1)

    /// - Parameter contentLimit: the most bytes that the stream may expand to.
    package init(size: Int64, contentLimit: Int64, source: @escaping Source) throws {
        guard let context = ZSTD_createDCtx() else { throw WireError.malformed("zstd: out of memory") }
        (self.source, self.size, self.context, budget) = (source, size, context, contentLimit)
        ZSTD_DCtx_setParameter(context, ZSTD_d_windowLogMax, 26)
    }

    deinit { ZSTD_freeDCtx(context) }

    /// Returns the next `count` bytes of content, or fewer at the end. Blocks.
    package func content(_ count: Int) throws -> [UInt8] {
        var content = surplus
        content.reserveCapacity(count + Block.sizeLimit)
        while content.count < count, let element = try next(parsesSections: false) {
            content += element.content
        }
        surplus = Array(content.dropFirst(count))
        content.removeLast(surplus.count)
        return content
    }

    /// Returns nil at the end.
    /// - Throws: `WireError` if the stream is corrupt or exceeds a limit, and the errors of the source.
    func next(parsesSections: Bool = true) throws -> Element? {
        guard offset < size else { return nil }
        var reader = WireReader(try peek(18))
        if let frame {
            return try nextBlock(reader.readLittleEndian(bytes: 3), in: frame, parsesSections: parsesSections)
        }
        if offset >= storedEnd {
            let magic = reader.remaining < 8 ? 0 : try reader.readLittleEndian(bytes: 4)
            if magic == FrameHeader.magic {
                let header = try FrameHeader(from: &reader)
                let packed = try take(header.encoded.count)
                frame = header
                return Element(kind: .header, packed: packed, content: try decompress(packed), header: header)
            }
            storedEnd = size
            if magic & ~15 == 0x184d_2a50 {
                let length = try reader.readLittleEndian(bytes: 4)
                let holdsFrame = try length > 8 && reader.readLittleEndian(bytes: 4) == FrameHeader.magic
                storedEnd = min(size, offset + 8 + Int64(holdsFrame ? 0 : length))
            }
        }
        let bytes = try take(min(Block.sizeLimit, Int(storedEnd - offset)))
        return Element(kind: .stored, packed: bytes, content: bytes)
    }

    private func nextBlock(_ header: Int, in frame: FrameHeader, parsesSections: Bool) throws -> Element {
        guard let kind = Block.Kind(rawValue: header >> 1 & 3), header >> 3 <= Block.sizeLimit else {
            throw WireError.malformed("invalid zstd block header")
        }
        (block.kind, block.isLast) = (kind, header & 1 == 1)
        let end = 3 + (kind == .rle ? 1 : header >> 3)
        let packed = try take(end + (block.isLast && frame.hasChecksum ? 4 : 0))
        let content = try decompress(packed)
        if kind == .compressed, parsesSections {
            var reader = WireReader(packed[3..<end])
            try block.literals.read(from: &reader)
            try block.sequences.read(from: &reader)
        }
        if block.isLast { self.frame = nil }
        return Element(kind: .block, packed: packed, content: content, block: block)
    }

    private func decompress(_ packed: [UInt8]) throws -> [UInt8] {
        let count = try packed.withUnsafeBytes { packed in
            try scratch.withUnsafeMutableBytes { scratch in
                var input = ZSTD_inBuffer(src: packed.baseAddress, size: packed.count, pos: 0)
                var output = ZSTD_outBuffer(dst: scratch.baseAddress, size: scratch.count, pos: 0)
                let result = ZSTD_decompressStream(context, &output, &input)
                try require(ZSTD_isError(result) == 0 && input.pos == input.size, "frame")
                return output.pos
            }
        }
        budget -= Int64(count)
        try require(count <= Block.sizeLimit && budget >= 0, "content size")
        return Array(scratch[..<count])
    }

    /// Returns the next `count` bytes, or fewer at the end.
    private func peek(_ count: Int) throws -> ArraySlice<UInt8> {
        let end = offset + Int64(buffered.count)
        if buffered.count < count, end < size {
            buffered = try (Array(buffered) + source(end..<min(size, end + 256 << 10)))[...]
        }
        return buffered.prefix(count)
    }

    private func take(_ count: Int) throws -> [UInt8] {
        let bytes = Array(try peek(count))
        guard bytes.count == count else { throw WireError.truncated }
        (buffered, offset) = (buffered.dropFirst(count), offset + Int64(count))
        return bytes
    }
}
