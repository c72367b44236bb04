/// The broadcast with which a client node asks for its site's nodes on the LAN (Sources/Gossip/wire-formats.md). An
/// answer is only a hint; the TLS handshake that follows proves membership.
package struct DiscoveryQuery: Sendable, Equatable {
    /// Smaller than a beacon, and larger than the answer.
    package static let byteCount = 32
    package static let nonceByteCount = 16
    private static let hashByteCount = 16

    private let tag: [UInt8]
    private let nonce: [UInt8]

    /// - Parameters:
    ///   - tag: the public tag of the site.
    ///   - nonce: `nonceByteCount` new random bytes.
    package init(tag: [UInt8], nonce: [UInt8]) {
        self.tag = tag
        self.nonce = nonce
    }

    /// Returns nil unless the datagram is a query for one of the tags.
    package init?(_ datagram: [UInt8], tags: [[UInt8]]) {
        guard datagram.count == Self.byteCount else { return nil }
        let nonce = Array(datagram.prefix(Self.nonceByteCount))
        guard let tag = tags.first(where: { DiscoveryQuery(tag: $0, nonce: nonce).bytes == datagram }) else {
            return nil
        }
        self.init(tag: tag, nonce: nonce)
    }

    package var bytes: [UInt8] { nonce + hash("edgenode discovery query v1", []) }

    /// - Parameter port: the TCP port on which the member serves clients.
    package func answer(port: UInt16) -> [UInt8] {
        let portBytes = [UInt8(port >> 8), UInt8(port & 0xff)]
        return portBytes + hash("edgenode discovery answer v1", portBytes)
    }

    /// Returns nil unless the datagram answers this query.
    package func port(inAnswer datagram: [UInt8]) -> UInt16? {
        guard datagram.count == 2 + Self.hashByteCount else { return nil }
        let port = UInt16(datagram[0]) << 8 | UInt16(datagram[1])
        return answer(port: port) == datagram ? port : nil
    }

    private func hash(_ domain: String, _ body: [UInt8]) -> [UInt8] {
        Blake2b.hash(Array(domain.utf8) + tag + body, key: nonce, count: Self.hashByteCount)
    }
}
