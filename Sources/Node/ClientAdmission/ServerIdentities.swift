import HTTPFront
import NodeTrust

/// The certificates that a member presents to client nodes.
struct ServerIdentities: Sendable {
    struct Entry: Sendable {
        let tag: ClientTag
        /// The CA as PEM.
        let authority: String
        let reserved: ReservedIdentity

        fileprivate init(_ identity: ServerIdentity, for tag: ClientTag) throws {
            self.tag = tag
            authority = identity.authority
            reserved = try ReservedIdentity(
                serverName: tag.serverName, chain: identity.chain, key: identity.key)
        }
    }

    private let proof: MemberProof
    private let member: Entry
    /// In the order of `ClientAdmissionRules.legacy`.
    let legacy: [Entry]

    /// Blocks.
    /// - Parameter earlier: supplies the certificates that have not changed.
    init(_ proof: MemberProof, rules: ClientAdmissionRules, replacing earlier: ServerIdentities?) throws {
        self.proof = proof
        if let earlier, earlier.proof == proof, earlier.member.tag == rules.signer.tag {
            member = earlier.member
        } else {
            member = try Entry(proof.makeServerIdentity(rules.signer), for: rules.signer.tag)
        }
        legacy = try rules.legacy.map { authority in
            try earlier?.legacy.first { $0.tag == authority.tag }
                ?? Entry(authority.makeServerIdentity(), for: authority.tag)
        }
    }

    var all: [Entry] { [member] + legacy }
}
