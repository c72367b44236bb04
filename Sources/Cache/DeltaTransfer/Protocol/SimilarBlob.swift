import LayerDelta
import Support

/// A neighbor's layer or module zip that has chunks of the content which a node is fetching.
package struct SimilarBlob: Hashable, Sendable {
    /// The most blobs in one reply.
    static let limit = 8

    let name: LayerName
    let size: Int64
    let isPublic: Bool
}

extension [SimilarBlob] {
    package var encoded: [UInt8] {
        var writer = WireWriter()
        for blob in self {
            blob.name.write(to: &writer)
            writer.writeNumber(UInt64(blob.size))
            writer.write(UInt8(blob.isPublic ? 1 : 0))
        }
        return writer.bytes
    }

    package init(parsing bytes: [UInt8]) throws(WireError) {
        var reader = WireReader(bytes)
        self = []
        while !reader.isAtEnd, count < SimilarBlob.limit {
            let name = try LayerName(from: &reader)
            let size = Int64(try reader.readNumber(limit: UInt64(DeltaHeader.sizeLimit)))
            append(SimilarBlob(name: name, size: size, isPublic: try reader.read(UInt8.self) == 1))
        }
    }
}
