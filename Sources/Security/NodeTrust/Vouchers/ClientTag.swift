import Gossip
import Support

/// The public name by which client nodes ask for the members of a site or cluster.
package struct ClientTag: Hashable, Sendable, CustomStringConvertible {
    package static let byteCount = 8

    package let bytes: [UInt8]

    package init?(bytes: [UInt8]) {
        guard bytes.count == Self.byteCount else { return nil }
        self.bytes = bytes
    }

    package init(cluster: ClusterID) { self.init(hashing: cluster.bytes) }

    /// - Parameter siteID: `SiteRecord.id`.
    package init(siteID: String) { self.init(hashing: Array(siteID.utf8)) }

    private init(hashing id: [UInt8]) {
        bytes = Blake2b.hash(Array("edgenode client tag v2".utf8) + id, count: Self.byteCount)
    }

    init(trusted bytes: [UInt8]) { self.bytes = bytes }

    init(from reader: inout WireReader) throws(WireError) {
        bytes = Array(try reader.readBytes(Self.byteCount))
    }

    package var description: String { Hex.encode(bytes) }

    /// The TLS server name for which members present their `ServerIdentity`. It never resolves.
    package var serverName: String { "\(self).clients.edgenode.invalid" }
}

extension ClientTag: Codable {
    package init(from decoder: any Decoder) throws {
        let container = try decoder.singleValueContainer()
        guard let tag = Hex.decode(try container.decode(String.self)).flatMap(ClientTag.init(bytes:)) else {
            throw DecodingError.dataCorruptedError(in: container, debugDescription: "invalid tag")
        }
        self = tag
    }

    package func encode(to encoder: any Encoder) throws { try description.encode(to: encoder) }
}
