import Certificates
import FoundationEssentials
import Gossip
import NodeTrust
import Support
import Testing

@Suite("A client node's judgment of servers")
struct MemberTrustTests {
    private struct Node {
        let signer: ClientSigner
        let certificate: NodeCertificate

        var id: NodeID { signer.key.id }
        var key: MemberKey { MemberKey(certificate) }

        func vouch(for other: Node) -> Voucher { Voucher(for: other.key, by: signer) }

        func proof(_ vouchers: [Voucher] = [], rotations: [KeyRotation] = []) -> MemberProof {
            MemberProof(member: id, certificate: certificate, rotations: rotations, vouchers: vouchers)
        }
    }

    private let root: NodeKey
    private let cluster: ClusterID
    private let tag: ClientTag

    init() throws {
        root = try NodeKey.generate()
        cluster = ClusterID(root: root.id)
        tag = ClientTag(cluster: cluster)
    }

    /// - Parameter renewing: the node to which the root issues the certificate, in place of a new one that joins.
    private func node(
        roles: Roles = .trustedInZone, issued: UInt64 = 1000, renewing: Node? = nil,
        root signer: NodeKey? = nil, key: NodeKey? = nil, life: Double = 120
    ) throws -> Node {
        let key = try key ?? renewing?.signer.key ?? NodeKey.generate()
        let oneTime = try NodeKey.generate()
        let time = Date(seconds: issued)
        let invitation = InvitationCertificate(
            cluster: cluster, key: oneTime.id, serial: renewing?.certificate.serial ?? .random(),
            zone: .standard,
            roles: roles, issued: time, joinBy: renewing == nil ? time + 60 : time, expires: time + life,
            root: signer ?? root)
        return Node(
            signer: ClientSigner(key, for: tag),
            certificate: NodeCertificate(invitation: invitation, node: key.id, joined: time, key: oneTime))
    }

    private func trust(knowing nodes: Node...) -> MemberTrust {
        MemberTrust(tag: tag, root: root.id, known: nodes.map(\.key), acceptsLegacy: true)
    }

    private func profile(listing nodes: Node..., change: (inout MemberRoster) -> Void = { _ in })
        -> ClientProfile
    {
        var roster = MemberRoster(tag: tag)
        roster.members = nodes.map { WireText($0.key) }
        roster.acceptsLegacy = true
        change(&roster)
        var profile = ClientProfile(
            site: "oslo", tag: tag, certificate: "", login: "", sender: "",
            setup: ClientSetupInfo(registries: [], privateModules: [], sumDatabases: []))
        profile.roster = roster
        return profile
    }

    private func revoking(
        keys: Set<NodeID> = [], serials: Set<InvitationSerial> = [], by signer: NodeKey? = nil
    )
        -> WireText<RevocationList>
    {
        WireText(
            RevocationList(
                cluster: cluster, number: 1, issued: Date(), serials: serials, keys: keys,
                root: signer ?? root))
    }

    private func refusal(_ proof: MemberProof, _ trust: MemberTrust) -> MemberTrust.Refusal? {
        do { try trust.check(proof) } catch { return error }
        return nil
    }

    @Test func aCertificateCountsOnlyWithAChainOfVouchersFromAKnownMember() throws {
        let first = try node()
        let second = try node()
        let third = try node()
        let trust = trust(knowing: first)
        #expect(refusal(first.proof(), trust) == nil)
        #expect(refusal(third.proof(), trust) == .notVouchedFor)
        #expect(
            refusal(third.proof([first.vouch(for: second), third.vouch(for: third)]), trust) == .notVouchedFor
        )
        #expect(refusal(third.proof([first.vouch(for: second), second.vouch(for: third)]), trust) == nil)
        let foreign = Voucher(
            for: third.key, by: ClientSigner(first.signer.key, for: ClientTag(siteID: "other")))
        #expect(refusal(third.proof([foreign]), trust) == .notVouchedFor)
        let stranger = try node(root: try NodeKey.generate())
        #expect(refusal(stranger.proof([first.vouch(for: stranger)]), trust) == .invalidCertificate)
    }

    @Test(arguments: [true, false])
    func aRevokedMemberAndTheKeysThatItNamedStayRefused(byKey: Bool) throws {
        let honest = try node()
        let stolen = try node()
        let accomplice = try node()
        var trust = trust(knowing: honest, stolen)
        trust.learn(from: profile(listing: stolen, accomplice))
        let list = byKey ? revoking(keys: [stolen.id]) : revoking(serials: [stolen.certificate.serial])
        trust.learn(from: profile(listing: honest) { $0.revocations = list })
        // This member has not heard of the revocation.
        trust.learn(from: profile(listing: honest, stolen))
        #expect(refusal(stolen.proof([honest.vouch(for: stolen)]), trust) == .revoked)
        let chain = [honest.vouch(for: stolen), stolen.vouch(for: accomplice)]
        #expect(refusal(accomplice.proof(chain), trust) == .notVouchedFor)
    }

    @Test func onlyTheRootCanMakeAClientNodeRefuseAMember() throws {
        let honest = try node()
        let hostile = try node()
        let forged = try node(
            roles: .untrustedInZone, issued: 2000, renewing: honest, root: hostile.signer.key)
        var claim = profile(listing: hostile) {
            $0.revocations = revoking(keys: [honest.id], by: hostile.signer.key)
            $0.withdrawals = [WireText(forged.certificate)]
        }
        claim.removedMembers = [ClientProfile.Member(key: "\(honest.id)")]
        var trust = trust(knowing: honest, hostile)
        trust.learn(from: claim)
        #expect(refusal(honest.proof([hostile.vouch(for: honest)]), trust) == nil)
    }

    @Test func aKeyThatTheMembersNoLongerListStopsVouching() throws {
        let member = try node()
        let former = try node()
        let server = try node()
        var trust = trust(knowing: member, former)
        #expect(refusal(server.proof([former.vouch(for: server)]), trust) == nil)
        trust.learn(from: profile(listing: member))
        #expect(refusal(server.proof([former.vouch(for: server)]), trust) == .notVouchedFor)
    }

    @Test func aWithdrawalOutranksEarlierCertificatesOnly() throws {
        let honest = try node()
        let before = try node()
        let withdrawn = try node(roles: .untrustedInZone, issued: 2000, renewing: before)
        let granted = try node(issued: 3000, renewing: before)
        let vouchers = [honest.vouch(for: before)]
        var trust = trust(knowing: honest, before)
        #expect(refusal(withdrawn.proof(), trust) == .trustWithheld)
        trust.learn(from: profile(listing: honest) { $0.withdrawals = [WireText(withdrawn.certificate)] })
        trust.learn(from: profile(listing: honest, before))
        #expect(refusal(before.proof(vouchers), trust) == .trustWithheld)
        #expect(refusal(granted.proof(vouchers), trust) == nil)
        let rejoined = try node(issued: 3000, key: before.signer.key)
        #expect(refusal(rejoined.proof(vouchers), trust) == .trustWithheld)
        let extended = try node(issued: 3001, renewing: rejoined, life: 1.5 * NodeCertificate.lifetime)
        #expect(refusal(extended.proof(vouchers), trust) == .trustWithheld)
    }

    @Test func thePinFollowsRotationsAndRejectsAFork() throws {
        func rotation(to next: NodeKey) throws -> KeyRotation {
            KeyRotation(
                number: 1, root: next.id, secret: try ClusterSecret.generate(), members: CarriedMembers([:]),
                revocations: 0, signer: root)
        }
        let first = try node()
        let next = try NodeKey.generate()
        let forkedRoot = try NodeKey.generate()
        let real = try rotation(to: next)
        let later = try node(root: next)
        let forked = try node(root: forkedRoot)
        var trust = trust(knowing: first)
        #expect(refusal(later.proof([first.vouch(for: later)], rotations: [real]), trust) == nil)
        trust.learn(from: profile(listing: first, later) { $0.rotations = [WireText(real)] })
        #expect(refusal(first.proof(), trust) == nil)
        let fork = forked.proof([first.vouch(for: forked)], rotations: [try rotation(to: forkedRoot)])
        #expect(refusal(fork, trust) == .invalidCertificate)
    }

    @Test func aMemberThatIsBehindDoesNotReopenACluster() throws {
        let member = try node()
        var trust = trust(knowing: member)
        trust.learn(from: profile(listing: member) { $0.acceptsLegacy = false })
        trust.learn(from: profile(listing: member))
        #expect(!trust.acceptsLegacy)
        #expect(try JSONCoding.decode(MemberTrust.self, from: try JSONCoding.encode(trust)) == trust)
    }

    @Test func aLedgerKeepsTheChainsOfMembersThatItHasNeverMet() throws {
        let nodes = try (0..<6).map { _ in try node() }
        var ledger = MemberLedger(tag: tag)
        // Each member has met only the one that it replaces.
        for (old, new) in zip(nodes, nodes.dropFirst()) {
            let sent = [old.vouch(for: new)] + ledger.vouchers.map(\.value)
            ledger = MemberLedger(tag: tag)
            ledger.add(vouchers: sent, owner: new.id, current: [old.id])
        }
        let proof = nodes[5].proof(ledger.vouchers.map(\.value))
        for known in nodes { #expect(refusal(proof, trust(knowing: known)) == nil) }
    }

    @Test func aFullLedgerStillRecordsActiveSignersAndTheirWithdrawal() throws {
        var ledger = MemberLedger(tag: tag)
        let late = try node()
        ledger.add(
            signers: try (0..<MemberLedger.keyLimit).map { _ in MemberKey(try NodeKey.generate().id) } + [
                late.key
            ])
        #expect(!ledger.hasSigner(late.id))
        ledger.add(activeSigners: [late.key])
        ledger.add(untrusted: [late.id], trusted: [])
        ledger.add(untrusted: [], trusted: [])
        #expect(ledger.hasSigner(late.id) && ledger.untrusted == [WireText(late.id)])
        ledger.add(untrusted: [late.id], trusted: [late.id])
        #expect(ledger.untrusted.isEmpty)
    }

    @Test func aCertificateCarriesTheLargestProof() throws {
        let member = try node()
        let proof = member.proof(try (0..<Voucher.limit).map { _ in try node().vouch(for: member) })
        let identity = try proof.makeServerIdentity(member.signer)
        let chain = Certificate.all(pem: identity.chain).map(\.der)
        let shown = MemberProof.presented(in: chain[0], issuers: [chain[1]], for: tag)
        #expect(shown?.proof == proof && shown?.authority == identity.authority)
        // A server that copies the proof does not have the key of its CA.
        let other = try node()
        let otherChain = Certificate.all(pem: try other.proof().makeServerIdentity(other.signer).chain).map(
            \.der)
        #expect(MemberProof.presented(in: chain[0], issuers: [otherChain[1]], for: tag) == nil)
    }
}
