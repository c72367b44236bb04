import Gossip
import Support

/// A node that signs for the client nodes of one site or cluster (Sources/Fleet/wire-formats.md, "Client nodes").
package struct ClientSigner: Sendable {
    package let key: NodeKey
    package let tag: ClientTag

    package init(_ key: NodeKey, for tag: ClientTag) {
        self.key = key
        self.tag = tag
    }

    /// Returns `body` followed by a signature that is valid only for this purpose and this tag.
    package func sign(_ body: [UInt8], as purpose: String) -> [UInt8] {
        SignedEnvelope.sign(body, with: key, domain: tag.domain(for: purpose))
    }

    /// Returns the ID with which a revocation list ends the client tokens and logins that a key has signed.
    package static func revocationID(of key: NodeID) -> InvitationSerial {
        InvitationSerial(hashing: Array("edgenode client signer v2".utf8) + key.bytes)
    }

    /// The same for the members that have joined with an invitation.
    package static func revocationID(of invitation: InvitationSerial) -> InvitationSerial {
        InvitationSerial(hashing: Array("edgenode client signers v2".utf8) + invitation.bytes)
    }
}

extension ClientTag {
    fileprivate func domain(for purpose: String) -> String { "edgenode client \(purpose) v2\n\(self)\n" }

    /// Verifies the result of `ClientSigner.sign`.
    package func isSigned(_ envelope: [UInt8], as purpose: String, by signer: NodeID) -> Bool {
        SignedEnvelope(envelope).isSigned(by: signer, domain: domain(for: purpose))
    }
}
