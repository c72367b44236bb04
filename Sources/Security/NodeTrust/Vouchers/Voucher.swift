import Gossip
import Support

/// The signed statement of a member, or of a head office, that a key is that of a trusted member. It does not expire.
package struct Voucher: Hashable, Sendable {
    /// The most vouchers that a member keeps and presents.
    package static let limit = 128
    private static let purpose = "voucher"

    package let issuer: NodeID
    package let subject: MemberKey
    package let encoded: [UInt8]

    package init(for subject: MemberKey, by signer: ClientSigner) {
        issuer = signer.key.id
        self.subject = subject
        encoded = signer.sign(issuer.bytes + subject.encoded, as: Self.purpose)
    }

    /// Does not verify the signature.
    package init(from reader: inout WireReader) throws(WireError) {
        let start = reader.rest
        issuer = try NodeID(from: &reader)
        subject = try MemberKey(from: &reader)
        encoded = try reader.finishEnvelope(from: start)
    }

    package func isSigned(for tag: ClientTag) -> Bool { tag.isSigned(encoded, as: Self.purpose, by: issuer) }
}
