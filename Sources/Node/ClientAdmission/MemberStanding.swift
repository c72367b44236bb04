import Gossip
import NodeCluster
import NodeConfig
import NodeTrust
import Support

/// Whether this node can serve client nodes, and with which keys and fellow members.
struct MemberStanding: Sendable {
    /// The reason why the node has no client nodes, with the remedy.
    struct Obstacle: Error, Sendable {
        let reason: String
        /// Whether the node has no site or cluster for client nodes at all, so that no login can be meant for it.
        var lacksSite = false
    }

    /// The most members, and the most removed members, that a profile lists.
    private static let memberLimit = 64
    private static let removedLimit = 1024

    private(set) var rules: ClientAdmissionRules
    private(set) var roster: MemberRoster
    let site: String
    /// The site's nodes, or the trusted members of this node's zone. They have no addresses yet.
    let members: [ClientProfile.Member]
    let removedMembers: [ClientProfile.Member]
    /// The trusted members of all zones, including this node.
    let trusted: [MemberKey]
    /// The signers of rollouts that the node accepts without being configured to.
    let signers: [NodeID]
    /// Nil at an enrolled site.
    let certificate: NodeCertificate?
    /// The keys of the head office's nodes.
    private var headOffice: [NodeID] = []
    private var headOfficeVoucher: Voucher?
    private var formerMembers: [MemberKey] = []
    private var withheld: [NodeID] = []
    private(set) var loginSigners: [MemberKey] = []

    var isEnrolled: Bool { certificate == nil }

    /// The command with which an operator gets a new token.
    var tokenCommand: String {
        isEnrolled
            ? "at the head office: sudo edgenode site token \(site) --client"
            : "on a member: sudo edgenode cluster invite --client"
    }

    /// The result accepts no signature until `merge` has run.
    static func current(of key: NodeKey, _ configuration: NodeConfiguration, cluster: ClusterRuntime?) async
        -> Result<MemberStanding, Obstacle>
    {
        do throws(Obstacle) {
            if let enrollment = configuration.enrollment {
                return .success(try MemberStanding(of: key, enrollment))
            }
            guard !configuration.mode.isClientNode else {
                throw Obstacle(
                    reason: "this node is a client node itself; use one of its site's nodes", lacksSite: true)
            }
            if let failure = configuration.enrollmentFailure { throw Obstacle(reason: "\(failure)") }
            if configuration.mode.cluster.list != nil {
                throw Obstacle(
                    reason:
                        "a cluster with [[cluster.member]] tables has no revocation list, so it could not remove a client "
                        + "node; use the client script, or form the cluster with: sudo edgenode cluster init --start",
                    lacksSite: true
                )
            }
            guard let cluster else {
                throw Obstacle(
                    reason:
                        "client nodes need a cluster, which may have a single node, and this node is in none; "
                        + configuration.mode.standaloneRemedy, lacksSite: true)
            }
            return .success(try await MemberStanding(of: key, configuration, gossip: cluster.gossip))
        } catch {
            return .failure(error)
        }
    }

    private init(of key: NodeKey, _ enrollment: SiteEnrollment) throws(Obstacle) {
        let profile = enrollment.profile
        guard !profile.hasRemoved(enrollment.key) else {
            throw Obstacle(reason: "this node was removed from its site; use one of the site's other nodes")
        }
        guard let revocations = profile.clientRevocations else {
            throw Obstacle(
                reason:
                    "this node does not know which client nodes were removed; upgrade the head office if it runs "
                    + "release 0.5.0 or earlier, and check the link with: sudo edgenode doctor")
        }
        let tag = ClientTag(siteID: profile.site.id)
        do {
            rules = ClientAdmissionRules(
                signer: ClientSigner(key, for: tag), secrets: [try .ofSite(profile.secret)],
                revocations: revocations)
        } catch {
            throw Obstacle(reason: "\(error); join the site again")
        }
        site = profile.site.name
        members = profile.site.nodes.map { ClientProfile.Member(key: $0.key, name: $0.name) }
        let named = (profile.removedNodes ?? []).map { ClientProfile.Member(key: $0.key, name: $0.name) }
        let further = Set((profile.formerKeys ?? []).map { "\($0.value)" }).subtracting(named.map(\.key))
        removedMembers = named + further.map { ClientProfile.Member(key: $0) }
        trusted = members.compactMap { try? MemberKey(NodeID(parsing: $0.key)) }
        signers = []
        certificate = nil
        headOffice = profile.signers.compactMap { try? NodeID(parsing: $0) }
        headOfficeVoucher = profile.voucher?.value
        formerMembers = (profile.formerKeys ?? []).map { MemberKey($0.value) }
        roster = MemberRoster(tag: tag)
        roster.members = (headOffice.map { MemberKey($0) } + trusted).prefix(MemberRoster.limit).map(
            WireText.init)
        roster.acceptsLegacy = !rules.legacy.isEmpty
    }

    private init(of key: NodeKey, _ configuration: NodeConfiguration, gossip: GossipService)
        async
        throws(Obstacle)
    {
        let revoked = await gossip.revoked()
        guard !revoked.members.contains(key.id), !Self.isRejectedAsRevoked(gossip) else {
            throw Obstacle(reason: "this node was revoked from its cluster; use one of the other members")
        }
        let keyring = gossip.credentials.keyring.value
        guard let own = gossip.certifiedRecord.certificate, let roots = keyring.roots else {
            throw Obstacle(reason: "the cluster has no root key")
        }
        guard !own.roles.isTrustWithheld else {
            throw Obstacle(
                reason:
                    "this node is not trusted in its zone; use one of the other members, or grant the trust "
                    + "with: sudo edgenode cluster trust NODE")
        }
        let tag = ClientTag(cluster: own.cluster)
        rules = ClientAdmissionRules(
            signer: ClientSigner(key, for: tag), secrets: keyring.secrets,
            revocations: ClientRevocations(revoked.list))

        let others = await gossip.memberCertificates().sorted {
            $0.node.bytes.lexicographicallyPrecedes($1.node.bytes)
        }
        let nearestFirst = others.filter { $0.zone == own.zone } + others.filter { $0.zone != own.zone }
        let untrusted = nearestFirst.filter(\.roles.isTrustWithheld)
        trusted = ([own] + nearestFirst.filter { !$0.roles.isTrustWithheld }).map(MemberKey.init)
        withheld = untrusted.map(\.node)

        let peers = gossip.members.filter { !revoked.members.contains($0.node) }
        let neighbors = peers.filter { $0.zone == own.zone && !$0.roles.isTrustWithheld }
            .map { ClientProfile.Member(key: "\($0.node)", name: $0.name) }
            .sorted { $0.key < $1.key }
        site = configuration.provided.siteName.isEmpty ? own.zone.text : configuration.provided.siteName
        members =
            [ClientProfile.Member(key: "\(key.id)", name: gossip.certifiedRecord.record.name)]
            + neighbors.prefix(Self.memberLimit - 1)
        // The list does not say which of its keys were members.
        let recent = revoked.members.union(withheld).map(\.description).sorted()
        let listed = (revoked.list?.keys ?? []).map(\.description)
        removedMembers = Set((recent + listed).prefix(Self.removedLimit)).map {
            ClientProfile.Member(key: $0)
        }
        signers = [key.id] + peers.filter { $0.roles.contains(.rollout) }.map(\.node)
        certificate = own

        roster = MemberRoster(tag: tag)
        roster.root = WireText(roots.first)
        roster.rotations = roots.rotations.map(WireText.init)
        roster.members = trusted.prefix(MemberRoster.limit).map(WireText.init)
        roster.revocations = revoked.list.map(WireText.init)
        roster.withdrawals = untrusted.filter(\.isRenewal).prefix(MemberRoster.limit).map(WireText.init)
        roster.acceptsLegacy = !rules.legacy.isEmpty
    }

    /// A revoked member rarely gets the list that names it, because its peers disconnect first. One peer alone must not
    /// be able to stop a member that others still accept.
    private static func isRejectedAsRevoked(_ gossip: GossipService) -> Bool {
        gossip.refusedBy.values.contains(where: TrustError.isRevocation)
            && !gossip.members.contains { $0.state == .alive }
    }

    /// Records the present members and what trusted peers have sent, and lets the rules accept the ledger's signers.
    mutating func merge(into ledger: inout MemberLedger, news: [LedgerNews]) {
        let present = Set(trusted.map(\.node))
        ledger.add(signers: trusted + formerMembers + news.flatMap(\.signers))
        ledger.add(activeSigners: news.flatMap(\.activeSigners))
        ledger.add(untrusted: withheld + news.flatMap(\.untrusted), trusted: present)
        for batch in [[headOfficeVoucher].compactMap(\.self)] + news.map(\.vouchers) {
            ledger.add(vouchers: batch, owner: rules.signer.key.id, current: present.union(headOffice))
        }
        loginSigners = trusted + formerMembers + (ledger.signers + ledger.activeSigners).map(\.value)
        // The machines that a member admitted while it was trusted stay, but it admits no further ones.
        let issuers = Set(loginSigners.map(\.node)).subtracting(withheld + ledger.untrusted.map(\.value))
        rules.accept(tokenIssuers: isEnrolled ? Set(headOffice) : issuers, loginSigners: loginSigners)
    }

    func proof(with ledger: MemberLedger) -> MemberProof {
        MemberProof(
            member: rules.signer.key.id, certificate: certificate, rotations: roster.rotations.map(\.value),
            vouchers: ledger.vouchers.map(\.value))
    }

    /// Returns this node's voucher for a key, or nil unless that is a trusted member's.
    func voucher(for node: NodeID) -> Voucher? {
        trusted.first { $0.node == node }.map { Voucher(for: $0, by: rules.signer) }
    }
}
