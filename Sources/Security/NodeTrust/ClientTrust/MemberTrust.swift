import Gossip

/// A client node's knowledge of its members, which decides whether a server is one (Sources/Node/client-nodes.md,
/// "Trust"). It does not depend on the time.
package struct MemberTrust: Codable, Sendable, Equatable {
    /// The reason why a server is not used.
    package enum Refusal: Error, Sendable, CustomStringConvertible {
        case invalidCertificate
        case revoked
        case trustWithheld
        case notVouchedFor

        package var description: String {
            switch self {
            case .invalidCertificate: "this node has no valid certificate of the cluster"
            case .revoked: "this node was removed from the site"
            case .trustWithheld: "this node is not trusted in its zone"
            case .notVouchedFor: "no known member vouches for this node; if it is a member, join again"
            }
        }
    }

    private static let knownLimit = 2 * MemberRoster.limit
    private static let removedLimit = 1024

    package let tag: ClientTag
    /// The cluster's first root key. Nil at an enrolled site.
    package let root: WireText<NodeID>?
    package private(set) var rotations: [WireText<KeyRotation>] = []
    /// The members and head office nodes that need no voucher.
    package private(set) var known: [WireText<MemberKey>]
    package private(set) var acceptsLegacy: Bool
    private var revocations: WireText<RevocationList>?
    private var withdrawals: [WireText<NodeCertificate>] = []
    /// The former nodes of an enrolled site, which has no signed list of them.
    private var removed: [WireText<NodeID>] = []

    package init(tag: ClientTag, root: NodeID?, known: [MemberKey], acceptsLegacy: Bool) {
        self.tag = tag
        self.root = root.map(WireText.init)
        self.known = known.map(WireText.init)
        self.acceptsLegacy = acceptsLegacy
    }

    /// The first trust of a client node that has joined with release 0.6.0, or with a token of that release.
    package init?(adopting profile: ClientProfile) {
        guard let roster = profile.roster else { return nil }
        self.init(tag: roster.tag, root: roster.root?.value, known: [], acceptsLegacy: true)
        learn(from: profile)
    }

    // MARK: judging a server

    package func check(_ proof: MemberProof) throws(Refusal) {
        let member = proof.certificate.map(MemberKey.init) ?? MemberKey(proof.member)
        if let roots = roots(following: proof.rotations) {
            guard let certificate = proof.certificate, certificate.node == proof.member,
                roots.verifies(certificate), certificate.joined <= certificate.invitation.deadline
            else { throw .invalidCertificate }
            let isWithdrawn = withdrawal(of: proof.member).map { !certificate.lifts($0) } ?? false
            guard !certificate.roles.isTrustWithheld, !isWithdrawn else { throw .trustWithheld }
        }
        guard !isRevoked(member) else { throw .revoked }
        // A certificate is not enough, because the holder of an expired join token can make a backdated one.
        guard isVouchedFor(proof) else { throw .notVouchedFor }
    }

    /// Whether the member with this key is known to be revoked by it, or to have lost the trust.
    package func refuses(_ key: String) -> Bool {
        (try? NodeID(parsing: key)).map { isRefused(MemberKey($0)) } ?? false
    }

    private func isVouchedFor(_ proof: MemberProof) -> Bool {
        let roots = Set(known.map(\.value.node))
        var reached: Set<NodeID> = [proof.member]
        var unvisited = [proof.member]
        while let subject = unvisited.popLast() {
            if roots.contains(subject) { return true }
            for voucher in proof.vouchers where voucher.subject.node == subject {
                guard !reached.contains(voucher.issuer), !isRevoked(voucher.subject),
                    !isRefused(MemberKey(voucher.issuer)), voucher.isSigned(for: tag)
                else { continue }
                reached.insert(voucher.issuer)
                unvisited.append(voucher.issuer)
            }
        }
        return false
    }

    private func isRefused(_ member: MemberKey) -> Bool {
        isRevoked(member) || withdrawal(of: member.node) != nil
    }

    private func isRevoked(_ member: MemberKey) -> Bool {
        guard let list = revocations?.value else { return removed.contains(WireText(member.node)) }
        return list.keys.contains(member.node) || member.invitation.map(list.serials.contains) == true
    }

    private func withdrawal(of node: NodeID) -> NodeCertificate? {
        withdrawals.first { $0.value.node == node }?.value
    }

    /// Returns the pinned roots, followed by those of the later rotations that the last one has signed.
    private func roots(following offered: [KeyRotation]) -> RootHistory? {
        guard var roots = root.map({ RootHistory(first: $0.value) }) else { return nil }
        for rotation in rotations.map(\.value) + offered.dropFirst(rotations.count) {
            guard roots.append(rotation) else { break }
        }
        return roots
    }

    // MARK: learning

    /// Merges the knowledge of a member that `check` has accepted. A member that is behind takes no refusal back.
    /// - Parameter proof: that of the profile's sender.
    package mutating func learn(from profile: ClientProfile, proof: MemberProof? = nil) {
        guard let roster = profile.roster, roster.tag == tag else { return }
        if let roots = roots(following: roster.rotations.map(\.value)) {
            rotations = roots.rotations.map(WireText.init)
            learn(revocations: roster.revocations?.value, under: roots)
            learn(withdrawals: roster.withdrawals.map(\.value), under: roots)
        } else {
            let keys = profile.removedMembers.compactMap { try? NodeID(parsing: $0.key) }.map(WireText.init)
            removed = Array((keys.filter { !removed.contains($0) } + removed).prefix(Self.removedLimit))
        }
        if let granted = proof?.certificate {
            withdrawals.removeAll { $0.value.node == granted.node && granted.lifts($0.value) }
        }
        learn(members: Array(roster.members.prefix(MemberRoster.limit)))
        acceptsLegacy = acceptsLegacy && roster.acceptsLegacy
    }

    /// A complete list replaces the known keys, among which may be a former key of the head office, or keys that a member
    /// has named before it lost the trust. Members that the sender has not met still have their vouchers.
    private mutating func learn(members listed: [WireText<MemberKey>]) {
        let unlisted = listed.count < MemberRoster.limit ? [] : known.filter { !listed.contains($0) }
        let next = Array((listed + unlisted).filter { !isRefused($0.value) }.prefix(Self.knownLimit))
        // Each sender has its own order, which is no reason to save the enrollment again.
        if Set(next) != Set(known) { known = next }
    }

    private mutating func learn(revocations offered: RevocationList?, under roots: RootHistory) {
        let valid = [revocations?.value, offered].compactMap(\.self).filter(roots.accepts)
        revocations = valid.max { $0.number < $1.number }.map(WireText.init)
    }

    private mutating func learn(withdrawals offered: [NodeCertificate], under roots: RootHistory) {
        for certificate in offered.prefix(MemberRoster.limit) {
            // The holder of any other invitation can certify every key.
            guard certificate.isRenewal, certificate.roles.isTrustWithheld,
                withdrawal(of: certificate.node).map(certificate.isRenewal(after:)) != false,
                roots.verifies(certificate)
            else { continue }
            withdrawals.removeAll { $0.value.node == certificate.node }
            withdrawals.append(WireText(certificate))
        }
        withdrawals = withdrawals.suffix(Self.removedLimit)
    }
}

extension NodeCertificate {
    /// Only the root can supersede its withdrawal. The holder of any later join token can certify the same key.
    fileprivate func isRenewal(after other: NodeCertificate) -> Bool {
        isRenewal && invitation.issued > other.invitation.issued
    }

    /// An automatic renewal may continue a certificate from such a token, so it is no decision of the operator.
    fileprivate func lifts(_ withdrawal: NodeCertificate) -> Bool {
        isRenewal(after: withdrawal) && !isAutomaticRenewal
    }
}
