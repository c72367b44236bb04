import Support

/// The replacement of a cluster's root key and secret, signed with the previous root key
/// (Sources/Gossip/wire-formats.md).
public struct KeyRotation: Hashable, Sendable {
    private static let kind: UInt8 = 6

    /// Counted from 1.
    public let number: Int
    public let root: NodeID
    /// The number of the last revocation list that an earlier root may have signed.
    let revocations: UInt64
    let secretHash: [UInt8]
    let membersHash: [UInt8]
    package let encoded: [UInt8]

    package init(
        number: Int, root: NodeID, secret: ClusterSecret, members: CarriedMembers, revocations: UInt64,
        signer: NodeKey
    ) {
        (self.number, self.root, self.revocations) = (number, root, revocations)
        (secretHash, membersHash) = (Self.hash(of: secret), members.hash)
        var writer = WireWriter()
        writer.write([CertificateFormat.version, Self.kind])
        writer.writeNumber(number)
        writer.write(revocations)
        writer.write(root.bytes + secretHash + membersHash)
        encoded = SignedEnvelope.sign(writer.bytes, with: signer)
    }

    /// Does not verify the signature.
    package init(from reader: inout WireReader) throws(WireError) {
        let start = reader.rest
        try CertificateFormat.expect(Self.kind, in: &reader)
        (number, revocations) = (try reader.readCount(limit: 1 << 16), try reader.read())
        root = try NodeID(from: &reader)
        (secretHash, membersHash) = (Array(try reader.readBytes(32)), Array(try reader.readBytes(32)))
        encoded = try reader.finishEnvelope(from: start)
    }

    static func hash(of secret: ClusterSecret) -> [UInt8] {
        secret.keyedHash("edgenode rotation v1", [], count: 32)
    }
}

/// The nodes whose certificates from earlier roots stay valid after a rotation, each with its invitation.
package struct CarriedMembers: Hashable, Sendable {
    package static let byteLimit = 8 << 20

    package let serials: [NodeID: InvitationSerial]

    package init(_ serials: [NodeID: InvitationSerial]) { self.serials = serials }

    package init(parsing bytes: some Collection<UInt8>) throws(WireError) {
        var (reader, serials) = (WireReader(Array(bytes)), [NodeID: InvitationSerial]())
        while !reader.isAtEnd {
            let node = try NodeID(from: &reader)
            serials[node] = try InvitationSerial(from: &reader)
        }
        self.serials = serials
    }

    package var encoded: [UInt8] {
        serials.map { $0.bytes + $1.bytes }.sorted { $0.lexicographicallyPrecedes($1) }.flatMap(\.self)
    }

    var hash: [UInt8] { Blake2b.hash(encoded, count: 32) }
}
