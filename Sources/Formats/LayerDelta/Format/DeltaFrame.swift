import Deflate
import Support

/// A delta is a sequence of frames (Sources/Formats/delta-format.md).
package struct DeltaFrame: Sendable {
    package enum Kind: UInt8, Sendable {
        case header = 1
        /// Yields the next uncompressed bytes of the layer.
        case data = 2
        /// Compresses the next uncompressed bytes.
        case pack = 3
        case end = 4
    }

    package static let prefixCount = 5
    /// The most bytes in a payload, and the most that the diffs of one frame expand to.
    static let sizeLimit = 48 << 20

    package let kind: Kind
    package let payload: [UInt8]

    package init(_ kind: Kind, _ payload: [UInt8]) { (self.kind, self.payload) = (kind, payload) }

    /// Parses the first `prefixCount` bytes of a frame.
    package static func parse(prefix: [UInt8]) throws(WireError) -> (kind: Kind, length: Int) {
        var reader = WireReader(prefix)
        guard let kind = Kind(rawValue: try reader.read()) else { throw .malformed("unknown delta frame") }
        let length = try reader.read(UInt32.self)
        guard length <= sizeLimit else { throw .tooLarge(UInt64(length), limit: UInt64(sizeLimit)) }
        return (kind, Int(length))
    }

    package var encoded: [UInt8] {
        var writer = WireWriter(capacity: Self.prefixCount + payload.count)
        writer.write(kind.rawValue)
        writer.write(UInt32(payload.count))
        writer.write(payload)
        return writer.bytes
    }
}

/// The first frame of a delta.
package struct DeltaHeader: Sendable {
    /// The largest blob for which there are deltas.
    package static let sizeLimit: Int64 = 256 << 30
    /// The number of bytes that one checksum covers.
    static let blockSize = 128 << 10

    package let format: DeltaFormat
    package let target: Digest
    package let size: Int64
    package let bases: [Digest]
    /// Whether the target's compression cannot be reproduced, so that only compressed bytes are compared.
    package let isOpaque: Bool
    /// The CRC-32 of each block of the target. They reveal a faulty rebuild before a client gets its bytes.
    let checksums: [UInt32]

    var frame: DeltaFrame {
        var writer = WireWriter()
        writer.write([format.rawValue, isOpaque ? 1 : 0])
        target.write(to: &writer)
        writer.writeNumber(UInt64(size))
        writer.writeNumber(bases.count)
        for base in bases { base.write(to: &writer) }
        for checksum in checksums { writer.write(checksum) }
        return DeltaFrame(.header, writer.bytes)
    }
}

extension DeltaHeader {
    package init(_ frame: DeltaFrame) throws {
        guard frame.kind == .header else { throw WireError.malformed("the delta has no header") }
        var reader = WireReader(frame.payload)
        guard let format = DeltaFormat(rawValue: try reader.read()) else { throw DeltaError.newerFormat }
        self.format = format
        isOpaque = try reader.read(UInt8.self) & 1 != 0
        target = try Digest(from: &reader)
        size = Int64(try reader.readNumber(limit: UInt64(Self.sizeLimit)))
        bases = try (0..<reader.readCount(limit: format.baseLimit)).map { _ in try Digest(from: &reader) }
        checksums = try stride(from: 0, to: size, by: Self.blockSize).map { _ in try reader.read() }
        try reader.expectEnd()
    }

    /// Reads a whole blob. Blocks.
    static func checksums(of blob: any BlobSource, isCancelled: () -> Bool) throws -> [UInt32] {
        try stride(from: 0, to: blob.size, by: blockSize).map { start in
            if isCancelled() { throw CancellationError() }
            return checksum(of: try blob.read(start..<min(blob.size, start + Int64(blockSize)))[...])
        }
    }

    static func checksum(of block: ArraySlice<UInt8>) -> UInt32 {
        block.withUnsafeBytes { CRC32.update(0, $0) }
    }
}
