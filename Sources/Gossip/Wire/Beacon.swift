import Support

/// The broadcast with which a node tells the members on its LAN where it is (Sources/Gossip/wire-formats.md). It is
/// only a hint; the handshake that follows proves membership.
public struct Beacon: Hashable, Sendable {
    /// Smaller than every other datagram, so a beacon needs no recognizable header.
    package static let byteCount = 50
    package static let randomByteCount = 16
    private static let macByteCount = 16

    package let sender: NodeTag
    package let incarnation: Incarnation

    package init(sender: NodeTag, incarnation: Incarnation) {
        (self.sender, self.incarnation) = (sender, incarnation)
    }

    /// - Parameters:
    ///   - endpoint: the datagram's source address, and the sender's cluster port.
    ///   - random: `randomByteCount` new random bytes.
    package func sealed(from endpoint: Endpoint, secret: ClusterSecret, random: [UInt8]) -> [UInt8] {
        var body = WireWriter()
        body.write(sender.rawValue)
        body.write(incarnation.rawValue)
        body.write(endpoint.port)
        let bytes = random + Self.mask(body.bytes, random: random, secret: secret)
        return bytes + Self.mac(of: bytes, source: endpoint, secret: secret)
    }

    /// - Returns: the beacon and the sender's cluster endpoint, or nil unless a holder of the secret sealed the
    ///   datagram for this source address.
    package static func open(_ datagram: [UInt8], from source: Endpoint, secret: ClusterSecret) -> (
        beacon: Beacon, endpoint: Endpoint
    )? {
        guard datagram.count == byteCount else { return nil }
        let bytes = Array(datagram.dropLast(macByteCount))
        let expected = mac(of: bytes, source: source, secret: secret)
        // Compares in constant time.
        guard zip(expected, datagram.suffix(macByteCount)).reduce(0, { $0 | ($1.0 ^ $1.1) }) == 0 else {
            return nil
        }
        var body = WireReader(
            mask(Array(bytes[randomByteCount...]), random: Array(bytes[..<randomByteCount]), secret: secret))
        guard let tag = try? body.read(UInt64.self), let incarnation = try? body.read(UInt64.self),
            let port = try? body.read(UInt16.self),
            let endpoint = Endpoint(address: source.address, port: port)
        else { return nil }
        return (
            Beacon(sender: NodeTag(rawValue: tag), incarnation: Incarnation(rawValue: incarnation)), endpoint
        )
    }

    private static func mask(_ body: [UInt8], random: [UInt8], secret: ClusterSecret) -> [UInt8] {
        zip(body, secret.keyedHash("edgenode beacon mask v1", [random], count: body.count)).map { $0 ^ $1 }
    }

    private static func mac(of bytes: [UInt8], source: Endpoint, secret: ClusterSecret) -> [UInt8] {
        secret.keyedHash("edgenode beacon mac v1", [bytes, source.address], count: macByteCount)
    }
}
