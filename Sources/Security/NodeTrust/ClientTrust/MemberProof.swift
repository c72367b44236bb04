import Certificates
import Gossip
import Support

/// The evidence of its membership that a member shows to client nodes, inside its TLS certificate.
package struct MemberProof: Sendable, Equatable {
    /// A proof from a TLS handshake, with the CA to which the member's key has bound it.
    package struct Presented: Sendable, Equatable {
        package let proof: MemberProof
        /// As PEM.
        package let authority: String
    }

    private static let purpose = "server"
    static let rotationLimit = 256

    package let member: NodeID
    /// Nil at an enrolled site.
    package let certificate: NodeCertificate?
    /// The cluster's key rotations, which lead to the root of the certificate.
    package let rotations: [KeyRotation]
    /// The chains of vouchers that end at the member.
    package let vouchers: [Voucher]

    package init(
        member: NodeID, certificate: NodeCertificate?, rotations: [KeyRotation], vouchers: [Voucher]
    ) {
        self.member = member
        self.certificate = certificate
        self.rotations = Array(rotations.prefix(Self.rotationLimit))
        self.vouchers = Array(vouchers.prefix(Voucher.limit))
    }

    /// The CA's key is derived from the member's own, so it stays the same when the proof changes.
    package func makeServerIdentity(_ signer: ClientSigner) throws -> ServerIdentity {
        let authorityKey = try PrivateKey(seed: signer.key.derivedKey("edgenode client CA v2"))
        var writer = WireWriter()
        writer.write(Digest(of: try authorityKey.publicKey.der).bytes)
        writer.write(member.bytes)
        writer.writeList([certificate].compactMap(\.self))
        writer.writeList(rotations)
        writer.writeList(vouchers)
        return try ServerIdentity(
            for: signer.tag, authorityKey: authorityKey,
            attachment: signer.sign(writer.bytes, as: Self.purpose))
    }

    /// Returns nil unless the member has signed the proof for this tag. `MemberTrust` decides whether it is a member.
    /// - Returns: the proof, and the hash of the public key of the member's CA.
    package static func parse(_ bytes: [UInt8], for tag: ClientTag) -> (proof: MemberProof, pin: Digest)? {
        var reader = WireReader(SignedEnvelope(bytes).body)
        do {
            let pin = try Digest(.sha256, bytes: Array(try reader.readBytes(SHA256.byteCount)))
            let member = try NodeID(from: &reader)
            guard tag.isSigned(bytes, as: purpose, by: member) else { return nil }
            let proof = MemberProof(
                member: member, certificate: try reader.readList(of: NodeCertificate.self, limit: 1).first,
                rotations: try reader.readList(limit: rotationLimit),
                vouchers: try reader.readList(limit: Voucher.limit))
            return (proof, pin)
        } catch { return nil }
    }

    /// Returns the proof in a server's certificate, or nil if it has no valid one.
    /// - Parameters:
    ///   - certificate: a DER encoding.
    ///   - issuers: the other certificates of the handshake.
    package static func presented(in certificate: [UInt8], issuers: [[UInt8]], for tag: ClientTag)
        -> Presented?
    {
        guard let bytes = (try? Certificate(der: certificate))?.attachment,
            let (proof, pin) = parse(bytes, for: tag),
            let authority = ServerIdentity.authority(withPin: pin, among: issuers)
        else { return nil }
        return Presented(proof: proof, authority: authority)
    }
}
