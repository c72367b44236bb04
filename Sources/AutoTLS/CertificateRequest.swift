import Certificates
import Gossip
import Support

/// A member's request for a certificate, signed with its node key (docs/wire-formats.md).
struct CertificateRequest {
    static let hostLimit = 64
    private static let magic = Array("edgenode-tls-request-v1\n".utf8)

    let node: NodeID
    let key: PublicKey
    let hosts: [HostName]

    static func signed(for key: PublicKey, hosts: [HostName], by node: NodeKey) -> [UInt8] {
        var writer = WireWriter()
        writer.write(magic + node.id.bytes)
        writer.writeBlock(key.der)
        writer.writeNumber(min(hosts.count, hostLimit))
        for host in hosts.prefix(hostLimit) { writer.writeText("\(host)") }
        return writer.bytes + node.sign(writer.bytes)
    }

    init(parsing bytes: [UInt8]) throws {
        let body = Array(bytes.dropLast(NodeKey.signatureByteCount))
        var reader = WireReader(body.dropFirst(Self.magic.count))
        node = try NodeID(from: &reader)
        guard body.starts(with: Self.magic), node.isValid(Array(bytes.dropFirst(body.count)), of: body) else {
            throw WireError.malformed("the signature is invalid")
        }
        key = try PublicKey(der: Array(try reader.readBlock(limit: 1024)))
        hosts = try (0..<reader.readCount(limit: Self.hostLimit)).compactMap { _ in
            HostName(try reader.readText(limit: 253))
        }
        try reader.expectEnd()
    }
}
