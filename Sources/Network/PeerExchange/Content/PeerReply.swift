package import Support

/// A peer's response to a `PeerRequest`.
package enum PeerReply: Hashable, Sendable {
    case ok([UInt8])
    case notCached
    /// The content is cached, but the requester may not access it.
    case denied(String)
    /// The peer is overloaded; retry after this many milliseconds.
    case busy(UInt32)
    /// The request belongs to a later protocol version.
    case unsupported
    case failed(String)

    /// The maximum size of a reply in bytes.
    package static let byteLimit = 2 << 20
    /// The first byte of `ok`.
    static let okKind: UInt8 = 0

    package var encoded: [UInt8] {
        var writer = WireWriter()
        switch self {
        case .ok(let bytes):
            writer = WireWriter(capacity: bytes.count + 1)
            writer.write(Self.okKind)
            writer.write(bytes)
        case .notCached: writer.write(UInt8(1))
        case .denied(let reason):
            writer.write(UInt8(2))
            writer.writeText(String(reason.prefix(400)))
        case .busy(let pause):
            writer.write(UInt8(3))
            writer.write(pause)
        case .unsupported: writer.write(UInt8(4))
        case .failed(let reason):
            writer.write(UInt8(5))
            writer.writeText(String(reason.prefix(400)))
        }
        return writer.bytes
    }

    package init(parsing bytes: [UInt8]) throws(WireError) {
        var reader = WireReader(bytes)
        switch try reader.read(UInt8.self) {
        case Self.okKind: self = .ok(Array(reader.rest))
        case 1: self = .notCached
        case 2: self = .denied(try reader.readText(limit: 2000))
        case 3: self = .busy(try reader.read())
        case 4: self = .unsupported
        case 5: self = .failed(try reader.readText(limit: 2000))
        // Treat a reply type from a later version as unsupported.
        default: self = .unsupported
        }
    }
}

/// The reason why a call to a peer got no reply.
package enum PeerFailure: Error, Hashable, Sendable, CustomStringConvertible {
    /// Starts the reason of `refused` if it is the peer that has rejected this node.
    package static let rejectionPrefix = "the peer rejected this node: "

    /// The key does not belong to a current member.
    case unknown
    case unreachable(String)
    /// One side rejected the other as a member.
    case refused(String)
    case timedOut
    case closed(String)
    /// The response is invalid.
    case malformed(String)

    package var description: String {
        switch self {
        case .unknown: "not a known cluster member"
        case .unreachable(let reason): "the peer cannot be reached: \(reason)"
        case .refused(let reason): reason
        case .timedOut: "the request timed out"
        case .closed(let reason): "connection closed: \(reason)"
        case .malformed(let what): "invalid response: \(what)"
        }
    }
}
