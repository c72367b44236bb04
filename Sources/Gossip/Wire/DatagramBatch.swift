import Support

/// Sealed datagrams that travel in an exchange over TCP, in its request or its response
/// (Sources/Gossip/wire-formats.md).
package struct DatagramBatch: Equatable, Sendable {
    /// The maximum number of datagrams in a batch.
    package static let limit = 64

    /// Whether the sender has found that UDP does not work between the two nodes.
    package let isUDPBlocked: Bool
    package let datagrams: [[UInt8]]

    package init(isUDPBlocked: Bool = false, datagrams: [[UInt8]] = []) {
        (self.isUDPBlocked, self.datagrams) = (isUDPBlocked, datagrams)
    }

    package init(parsing bytes: [UInt8]) throws(WireError) {
        var reader = WireReader(bytes)
        guard try reader.read() == ExchangeKind.datagrams.rawValue else {
            throw .malformed("not a batch of datagrams")
        }
        isUDPBlocked = try reader.read(UInt8.self) & 1 != 0
        var datagrams: [[UInt8]] = []
        for _ in 0..<(try reader.readCount(limit: Self.limit)) {
            datagrams.append(Array(try reader.readBlock(limit: DatagramHeader.datagramLimit)))
        }
        self.datagrams = datagrams
    }

    /// Returns whether the request of an exchange is a batch, without parsing it.
    package static func isBatch(_ request: [UInt8]) -> Bool {
        request.first == ExchangeKind.datagrams.rawValue
    }

    package var encoded: [UInt8] {
        var writer = WireWriter()
        writer.write(ExchangeKind.datagrams.rawValue)
        writer.write(UInt8(isUDPBlocked ? 1 : 0))
        writer.writeNumber(datagrams.count)
        for datagram in datagrams { writer.writeBlock(datagram) }
        return writer.bytes
    }
}
