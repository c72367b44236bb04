import Certificates
import Gossip
import Support

/// A member's request for a certificate, signed with its node key (Sources/Gossip/wire-formats.md).
package struct CertificateRequest {
    /// What a request says about the certificate that the member has.
    package enum Current {
        /// Release 0.3.0 does not say.
        case unknown
        case absent
        /// The member has proved that it has the private key. The certificate's issuer has not been verified.
        case held(Certificate)
    }

    package static let hostLimit = 64
    package static let magic = Array("edgenode-tls-request-v1\n".utf8)

    package let node: NodeID
    package let key: PublicKey
    package let hosts: [HostName]
    package let current: Current

    package static func signed(for key: PrivateKey, hosts: [HostName], current: Current, by node: NodeKey)
        throws -> [UInt8]
    {
        var writer = WireWriter()
        writer.write(magic + node.id.bytes)
        writer.writeBlock(try key.publicKey.der)
        writer.writeNumber(min(hosts.count, hostLimit))
        for host in hosts.prefix(hostLimit) { writer.writeText("\(host)") }
        switch current {
        case .unknown: break
        case .absent: writer.writeNumber(0)
        case .held(let certificate):
            writer.writeBlock(certificate.der)
            writer.writeBlock(try key.sign(magic + node.id.bytes))
        }
        return SignedEnvelope.sign(writer.bytes, with: node)
    }

    package init(parsing bytes: [UInt8]) throws {
        let envelope = SignedEnvelope(bytes)
        var reader = WireReader(envelope.body.dropFirst(Self.magic.count))
        node = try NodeID(from: &reader)
        guard envelope.body.starts(with: Self.magic), envelope.isSigned(by: node) else {
            throw WireError.malformed("the signature is invalid")
        }
        key = try PublicKey(der: Array(try reader.readBlock(limit: 1024)))
        hosts = try (0..<reader.readCount(limit: Self.hostLimit)).compactMap { _ in
            HostName(try reader.readText(limit: 253))
        }
        current = try Self.readCurrent(from: &reader, node: node, key: key)
    }

    private static func readCurrent(from reader: inout WireReader, node: NodeID, key: PublicKey) throws
        -> Current
    {
        guard !reader.isAtEnd else { return .unknown }
        let der = Array(try reader.readBlock(limit: 16 << 10))
        guard !der.isEmpty else { return .absent }
        let (certificate, proof) = (try Certificate(der: der), Array(try reader.readBlock(limit: 1024)))
        // Certificates are public, so presenting one proves nothing without its key.
        guard try certificate.publicKey.der == key.der, key.verifies(proof, of: magic + node.bytes) else {
            throw WireError.malformed("the node does not have the key of the certificate that it presents")
        }
        return .held(certificate)
    }
}
