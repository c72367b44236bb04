import CSodium
package import Gossip
package import Support

/// The header of the first handshake message. Its MAC lets a responder reject, at the cost of one hash, a
/// sender that does not know the cluster secret and the responder's ID (Sources/Gossip/wire-formats.md).
package enum FirstMessage {
    package static let version: UInt8 = 1
    package static let macByteCount = 16
    /// The size of the header: the version, the MAC and the length of the Noise message.
    package static let headByteCount = 1 + macByteCount + 2
    /// The maximum size of a Noise handshake message in bytes.
    package static let noiseByteLimit = NoiseHandshake.firstOverhead + CertifiedMemberRecord.byteLimit + 64

    package static func prologue(_ cluster: ClusterID) -> [UInt8] {
        Array("edgenode exchange v1".utf8) + cluster.bytes
    }

    package static func psk(_ secret: ClusterSecret) -> [UInt8] {
        secret.keyedHash("edgenode exchange psk v1", [], count: 32)
    }

    /// Returns the MAC of a first message to `responder`.
    package static func mac(_ noise: [UInt8], to responder: NodeID, secret: ClusterSecret) -> [UInt8] {
        secret.keyedHash("edgenode first message v1", [responder.bytes, noise], count: macByteCount)
    }

    package static func isGood(
        _ mac: [UInt8], of noise: [UInt8], to responder: NodeID, secret: ClusterSecret
    ) -> Bool {
        let expected = self.mac(noise, to: responder, secret: secret)
        return mac.count == expected.count && sodium_memcmp(mac, expected, expected.count) == 0
    }

    package static func framed(_ noise: [UInt8], to responder: NodeID, secret: ClusterSecret) -> [UInt8] {
        var writer = WireWriter(capacity: headByteCount + noise.count)
        writer.write(version)
        writer.write(mac(noise, to: responder, secret: secret))
        writer.write(UInt16(noise.count))
        writer.write(noise)
        return writer.bytes
    }
}

/// The payload of the responder's handshake message.
package enum HandshakeResponse: Hashable, Sendable {
    case certifiedRecord(CertifiedMemberRecord)
    /// The initiator is rejected as a member, with the reason.
    case refused(code: UInt8, String)
    /// The initiator is a member but has used an earlier secret. This is the next step of `ClusterKeyring`.
    case rotated([UInt8])

    package var encoded: [UInt8] {
        var writer = WireWriter()
        switch self {
        case .certifiedRecord(let certifiedRecord):
            writer.write(UInt8(0))
            certifiedRecord.write(to: &writer)
        case .refused(let code, let reason):
            writer.write(UInt8(1))
            writer.write(code)
            writer.writeText(String(reason.prefix(400)))
        case .rotated(let step): writer.write([2] + step)
        }
        return writer.bytes
    }

    package init(parsing bytes: [UInt8]) throws(WireError) {
        var reader = WireReader(bytes)
        switch try reader.read(UInt8.self) {
        case 0: self = .certifiedRecord(try CertifiedMemberRecord(from: &reader))
        case 1: self = .refused(code: try reader.read(), try reader.readText(limit: 2000))
        case 2: self = .rotated(Array(reader.rest))
        default: throw .malformed("unknown handshake response type")
        }
    }
}
