import Support

/// The public name of a `ClientAuthority`, which differs for each site, cluster and key rotation.
package struct ClientTag: Hashable, Sendable, CustomStringConvertible {
    package static let byteCount = 8

    package let bytes: [UInt8]

    package init?(bytes: [UInt8]) {
        guard bytes.count == Self.byteCount else { return nil }
        self.bytes = bytes
    }

    init(trusted bytes: [UInt8]) { self.bytes = bytes }

    package var description: String { Hex.encode(bytes) }

    /// The TLS server name for which members present the authority's certificate. It never resolves.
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
