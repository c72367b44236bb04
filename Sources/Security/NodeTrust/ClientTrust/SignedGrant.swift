import Gossip
import Support

/// A `ClientGrant` that a member or a head office has signed.
package struct SignedGrant: Sendable, Equatable {
    private static let purpose = "grant"

    package let grant: ClientGrant
    /// The number of key rotations that the cluster had passed. The next one ends the grant.
    package let generation: Int
    package let issuer: NodeID
    private let encoded: [UInt8]

    package init(_ grant: ClientGrant, generation: Int, by signer: ClientSigner) {
        self.grant = grant
        self.generation = generation
        issuer = signer.key.id
        var writer = WireWriter()
        writer.write(grant.encoded)
        writer.writeNumber(generation)
        writer.write(issuer.bytes)
        encoded = signer.sign(writer.bytes, as: Self.purpose)
    }

    /// Returns nil unless the issuer has signed the grant for this tag. The issuer may be anyone.
    package init?(parsing text: String, for tag: ClientTag) {
        encoded = Base64URL.decode(text) ?? []
        var reader = WireReader(SignedEnvelope(encoded).body)
        do {
            grant = try ClientGrant(from: &reader)
            generation = try reader.readCount(limit: 1 << 16)
            issuer = try NodeID(from: &reader)
        } catch { return nil }
        guard tag.isSigned(encoded, as: Self.purpose, by: issuer) else { return nil }
    }

    package var text: String { Base64URL.encode(encoded) }
}
