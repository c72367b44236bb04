package import Support

/// Asks a neighbor which of some blobs it has (Sources/Gossip/wire-formats.md). It is the request of
/// `PeerService.eviction`. The reply has one byte for each blob, which is 1 for yes.
package struct EvictionRequest: Hashable, Sendable {
    package enum Kind: UInt8, Sendable {
        /// Changes nothing at the neighbor.
        case query = 0
        /// The requester drops the blobs that the neighbor promises to keep.
        case leaving = 1
    }

    package struct Blob: Hashable, Sendable {
        package let digest: Digest
        /// The keys of the names under which the neighbor must have the blob.
        package let names: [UInt64]

        package init(digest: Digest, names: [UInt64]) { (self.digest, self.names) = (digest, names) }
    }

    package static let blobLimit = 128
    package static let nameLimit = 48

    package let kind: Kind
    package let blobs: [Blob]

    package init(_ kind: Kind, blobs: [Blob]) { (self.kind, self.blobs) = (kind, blobs) }

    package var encoded: [UInt8] {
        var writer = WireWriter()
        writer.write(kind.rawValue)
        writer.writeNumber(blobs.count)
        for blob in blobs {
            blob.digest.write(to: &writer)
            writer.writeNumber(blob.names.count)
            for name in blob.names { writer.write(name) }
        }
        return writer.bytes
    }

    /// Returns nil for a kind of a later release.
    package init?(parsing bytes: [UInt8]) throws(WireError) {
        var reader = WireReader(bytes)
        guard let kind = Kind(rawValue: try reader.read()) else { return nil }
        var blobs: [Blob] = []
        for _ in 0..<(try reader.readCount(limit: Self.blobLimit)) {
            let digest = try Digest(from: &reader)
            var names: [UInt64] = []
            for _ in 0..<(try reader.readCount(limit: Self.nameLimit)) { names.append(try reader.read()) }
            blobs.append(Blob(digest: digest, names: names))
        }
        self.init(kind, blobs: blobs)
    }
}
