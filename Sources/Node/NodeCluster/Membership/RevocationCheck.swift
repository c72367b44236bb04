import FoundationEssentials
import Gossip
import Logging
import NIOPosix
import NodeConfig
import PeerExchange
import Support

/// Finds out whether this member is revoked, whether or not its node runs. A revoked member rarely has the list that names
/// it, because its peers disconnect first, so this also makes a handshake with them.
package struct RevocationCheck: Sendable {
    private static let addressLimit = 32
    private static let timeout = Duration.seconds(5)

    private let settings: ClusterSettings
    private let enrollment: ClusterEnrollment

    package init(_ settings: ClusterSettings, enrollment: ClusterEnrollment) {
        (self.settings, self.enrollment) = (settings, enrollment)
    }

    /// Returns the text of the rejection, or nil if no file and no member that answers knows of a revocation. Blocks.
    /// - Parameter seeds: members to ask besides those that the node knows.
    package func rejection(of membership: ClusterMembership, seeds: [ClusterSeed]) async -> String? {
        let files = enrollment.folder
        let certificate = membership.certificate
        if let list = try? files.readRevocations() {
            if list.keys.contains(enrollment.key.id) { return "\(TrustError.revoked(serial: nil))" }
            if list.serials.contains(certificate.serial) {
                return "\(TrustError.revoked(serial: certificate.serial))"
            }
        }
        guard let keyring = try? files.readKeyring(root: membership.root),
            let credentials = try? ClusterCredentials(
                key: enrollment.key, keyring: keyring, root: membership.root, certificate: certificate)
        else { return nil }
        let addresses = ClusterAddresses(settings)
        let own = addresses.own().isEmpty ? addresses.none : addresses.own()
        let texts = (seeds + membership.seeds).map(\.address) + settings.seeds.map { "\($0)" }
        var known = texts.compactMap { Endpoint(parsing: $0) }
        known += GossipCore.keptEndpoints(files.readState() ?? [], from: own)
        var seen = Set(own)
        let others = known.filter { seen.insert($0).inserted }.prefix(Self.addressLimit)
        return await ask(Array(others), over: connections(credentials, endpoints: own))
    }

    private func ask(_ endpoints: [Endpoint], over connections: PeerConnections) async -> String? {
        let answers = Watched<[String?]>([])
        for endpoint in endpoints {
            Task {
                let refusal = await connections.refusal(at: endpoint)
                answers.update { $0.append(refusal.flatMap { TrustError.isRevocation($0) ? $0 : nil }) }
            }
        }
        _ = try? await answers.wait(within: Self.timeout) { answers in
            answers.count == endpoints.count || answers.contains { $0 != nil }
        }
        return answers.value.compactMap(\.self).first
    }

    /// Members learn records from gossip, so the one in these handshakes changes nothing.
    private func connections(_ credentials: ClusterCredentials, endpoints: [Endpoint]) -> PeerConnections {
        let record = MemberRecord(
            cluster: credentials.cluster, incarnation: Incarnation(boot: 1), isLeaving: false,
            protocols: GossipConfiguration(endpoints: endpoints).protocols, endpoints: endpoints,
            inventoryEpoch: 0, software: "edgenode", key: credentials.key)
        let certifiedRecord = CertifiedMemberRecord(record: record, certificate: credentials.certificate)
        let now = enrollment.now()
        let identity = SessionIdentity(
            credentials: credentials, certifiedRecord: { certifiedRecord },
            admit: { peer, _ in
                var trust = credentials.trust(strictExpiry: false)
                return trust.admit(peer.certificate, key: peer.record.node, now: now)
            })
        return PeerConnections(
            identity: identity, limits: SessionLimits(), counters: ExchangeCounters(),
            group: MultiThreadedEventLoopGroup.singleton,
            logger: Logger(label: "cluster") { _ in SwiftLogNoOpLogHandler() }, endpoint: { _ in nil })
    }
}
