import FleetModel
import Gossip
import NodeCluster
import NodeConfig
import Support

/// Whether this node can serve client nodes, and with which keys and fellow members.
struct MemberStanding: Sendable {
    /// The reason why the node has no client nodes, with the remedy.
    struct Obstacle: Error, Sendable {
        let reason: String
        /// Whether the node has no secret for client nodes at all, so that no login can be meant for it.
        var lacksSecret = false
    }

    /// The most members, and the most removed members, that a profile lists.
    private static let memberLimit = 64
    private static let removedLimit = 1024

    let rules: ClientAdmissionRules
    let site: String
    /// The site's nodes, or the members of this node's zone. They have no addresses yet.
    let members: [ClientProfile.Member]
    let removedMembers: [ClientProfile.Member]
    /// The signers of rollouts that the node accepts without being configured to.
    let signers: [NodeID]
    let isEnrolled: Bool

    /// The command with which an operator gets a new token.
    var tokenCommand: String {
        isEnrolled
            ? "at the head office: sudo edgenode site token \(site) --client"
            : "on a member: sudo edgenode cluster invite --client"
    }

    static func current(of key: NodeID, _ configuration: NodeConfiguration, cluster: ClusterRuntime?) async
        -> Result<MemberStanding, Obstacle>
    {
        do throws(Obstacle) {
            if let enrollment = configuration.enrollment { return .success(try MemberStanding(enrollment)) }
            guard !configuration.mode.isClientNode else {
                throw Obstacle(
                    reason: "this node is a client node itself; use one of its site's nodes",
                    lacksSecret: true)
            }
            if let failure = configuration.enrollmentFailure { throw Obstacle(reason: "\(failure)") }
            if configuration.mode.cluster.list != nil {
                throw Obstacle(
                    reason:
                        "a cluster with [[cluster.member]] tables has no revocation list, so it could not remove a client "
                        + "node; use the client script, or form the cluster with: sudo edgenode cluster init --start",
                    lacksSecret: true
                )
            }
            guard let cluster else {
                throw Obstacle(
                    reason:
                        "client nodes need a cluster, which may have a single node, and this node is in none; "
                        + configuration.mode.standaloneRemedy, lacksSecret: true)
            }
            return .success(try await MemberStanding(of: key, configuration, gossip: cluster.gossip))
        } catch {
            return .failure(error)
        }
    }

    private init(_ enrollment: SiteEnrollment) throws(Obstacle) {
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
        do {
            rules = ClientAdmissionRules(
                current: try ClientAuthority(siteSecret: profile.secret), revocations: revocations)
        } catch {
            throw Obstacle(reason: "\(error); join the site again")
        }
        site = profile.site.name
        members = profile.site.nodes.map { ClientProfile.Member(key: $0.key, name: $0.name) }
        removedMembers = (profile.removedNodes ?? []).map { ClientProfile.Member(key: $0.key, name: $0.name) }
        signers = []
        isEnrolled = true
    }

    private init(of key: NodeID, _ configuration: NodeConfiguration, gossip: GossipService)
        async
        throws(Obstacle)
    {
        let revoked = await gossip.revoked()
        guard !revoked.members.contains(key), !Self.isRejectedAsRevoked(gossip) else {
            throw Obstacle(reason: "this node was revoked from its cluster; use one of the other members")
        }
        // A revoked invitation ends the membership of its nodes, and a revoked client token does the same.
        let keys = (revoked.list?.keys ?? []).map(\.description)
        let serials = (revoked.list?.serials ?? []).map(\.description)
        let authorities = gossip.credentials.keyring.value.secrets.suffix(2).map(
            ClientAuthority.init(secret:))
        guard let current = authorities.last else { throw Obstacle(reason: "the cluster has no secret") }
        rules = ClientAdmissionRules(
            current: current, previous: authorities.dropLast().first,
            revocations: ClientRevocations(removed: Set(keys + serials)))

        let zone = gossip.credentials.zone
        let peers = gossip.members.filter { !revoked.members.contains($0.node) }
        let neighbors = peers.filter { $0.zone == zone }
            .map { ClientProfile.Member(key: "\($0.node)", name: $0.name) }
            .sorted { $0.key < $1.key }
        site = configuration.fleet.site.isEmpty ? zone.text : configuration.fleet.site
        members =
            [ClientProfile.Member(key: "\(key)", name: gossip.certifiedRecord.record.name)]
            + neighbors.prefix(Self.memberLimit - 1)
        // The list does not say which of its keys were members.
        let recent = revoked.members.map(\.description).sorted()
        removedMembers = Set((recent + keys).prefix(Self.removedLimit)).map { ClientProfile.Member(key: $0) }
        signers = [key] + peers.filter { $0.roles.contains(.rollout) }.map(\.node)
        isEnrolled = false
    }

    /// A revoked member rarely gets the list that names it, because its peers disconnect first. One peer alone must not
    /// be able to stop a member that others still accept.
    private static func isRejectedAsRevoked(_ gossip: GossipService) -> Bool {
        let notices = [TrustError.revoked(serial: nil), .revoked(serial: .random())].map(\.description)
        let isRejected = gossip.refusedBy.values.contains { reason in
            notices.contains { reason.contains($0) }
        }
        return isRejected && !gossip.members.contains { $0.state == .alive }
    }
}
