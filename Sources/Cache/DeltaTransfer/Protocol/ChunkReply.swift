import Deflate
import LayerDelta
import Support

/// The reply to a request for chunks, which is read in ranges (Sources/Formats/delta-format.md).
package enum ChunkReply: Equatable, Sendable {
    /// The reply of a `ChunkSender`.
    case ready([UInt8])
    /// Either `fetching`, after which the request is repeated, or a refusal.
    case pending(DeltaStatus)

    private static let readyType: UInt8 = 5
    private static let headCount = 9
    package static let sizeLimit = Int64(headCount + ChunkSender.replyLimit)

    package var encoded: [UInt8] {
        switch self {
        case .pending(let status): return status.encoded
        case .ready(let bytes):
            var writer = WireWriter(capacity: Self.headCount + bytes.count)
            writer.write(Self.readyType)
            writer.write(UInt32(bytes.count))
            writer.write(Self.checksum(of: bytes))
            writer.write(bytes)
            return writer.bytes
        }
    }

    /// Returns the size of the reply that begins with these bytes, or nil if they are too few to tell.
    package static func size(startingWith bytes: [UInt8]) throws(WireError) -> Int64? {
        guard bytes.first == readyType else { return bytes.isEmpty ? nil : Int64(bytes.count) }
        guard bytes.count >= headCount else { return nil }
        var reader = WireReader(Array(bytes[1..<headCount]))
        let size = Int64(headCount) + Int64(try reader.read(UInt32.self))
        guard size <= sizeLimit else { throw .tooLarge(UInt64(size), limit: UInt64(sizeLimit)) }
        return size
    }

    package init(parsing bytes: [UInt8]) throws(WireError) {
        guard bytes.first == Self.readyType else {
            self = .pending(try DeltaStatus(parsing: bytes))
            return
        }
        var reader = WireReader(bytes)
        _ = try reader.read(UInt8.self)
        let (count, checksum) = (try reader.read(UInt32.self), try reader.read(UInt32.self))
        let body = Array(reader.rest)
        guard body.count == count, Self.checksum(of: body) == checksum else {
            throw .malformed("the parts of a reply about chunks do not match")
        }
        self = .ready(body)
    }

    private static func checksum(of bytes: [UInt8]) -> UInt32 {
        bytes.withUnsafeBytes { CRC32.update(0, $0) }
    }
}
