import Access
import ClientConfig
import FleetModel
import Gossip
import HTTPFront
import Logging
import NodeCluster
import NodeConfig
import Support
import Synchronization

/// A member's side of the trust between it and its client nodes (Sources/Node/client-nodes.md). It lasts for the
/// node's whole run, and follows the configuration, the cluster's keys and the revocations.
package final class ClientNodeAuthority: ClientNodeLogins {
    /// The components of one version of the configuration.
    package struct Environment: Sendable {
        let configuration: NodeConfiguration
        let setup: ClientSetupProvider
        let access: AccessRules

        package init(_ configuration: NodeConfiguration, setup: ClientSetupProvider, access: AccessRules) {
            self.configuration = configuration
            self.setup = setup
            self.access = access
        }
    }

    struct Identity: Sendable {
        let tag: ClientTag
        let authority: String
        let reserved: ReservedIdentity
    }

    struct State: Sendable {
        var environment: Environment?
        var server: HTTPServer?
        var standing = Result<MemberStanding, MemberStanding.Obstacle>.failure(
            .init(reason: "this node is starting; try again"))
        /// The current one first.
        var identities: [Identity] = []
        var peers = MemberAddresses()
        /// The client nodes that were refused because their token is revoked, which names no keys.
        var refusedKeys: Set<NodeID> = []
    }

    /// The facts outside the configuration on which the standing and the profiles depend.
    private struct Observation: Equatable {
        var generation: Int?
        var revocationNumber: UInt64?
        var refusals: [Endpoint: String]?
        var isAlone: Bool?
        var members: [[String]]?
        var ownAddress: String?
    }

    /// Increases whenever a profile may have changed, or a client node was removed.
    package let changes = Watched(0)
    let key: NodeID
    let cluster: ClusterRuntime?
    let state = Mutex(State())
    /// Whether a client node has asked for a profile. Until then, this node asks its peers nothing.
    let isInUse = Watched(false)
    private let wakeups = Watched(0)
    private let refreshing = AsyncMutex()
    private let logger: Logger

    package init(key: NodeID, cluster: ClusterRuntime?, logger: Logger) {
        self.key = key
        self.cluster = cluster
        self.logger = logger
        cluster?.gossip.observe { [wakeups] event in
            if case .revoked = event { wakeups.update { $0 += 1 } }
        }
    }

    /// The tags for which this node answers, the current one first. Empty unless it can serve client nodes.
    package var tags: [ClientTag] { state.withLock { $0.identities.map(\.tag) } }

    /// This node's client listener as `host:port`. Nil unless it can serve client nodes on other machines.
    package var ownAddress: String? {
        guard let server = state.withLock({ $0.identities.isEmpty ? nil : $0.server }) else { return nil }
        let listeners = server.addresses.compactMap { address -> ListenAddress? in
            guard let host = address.ipAddress, let port = address.port else { return nil }
            return ListenAddress(trusted: host, port: port)
        }
        let advertised = cluster?.advertisedAddress.flatMap { try? ListenAddress(parsing: $0).host }
        let hosts = advertised.map { [$0] } ?? NetworkInterfaces.outward(NetworkInterfaces.addresses)
        return ClientListener.address(listeners: listeners, hosts: hosts)
    }

    package func isRemoved(_ key: NodeID) -> Bool {
        state.withLock { state in
            state.refusedKeys.contains(key) || (try? state.standing.get())?.rules.isRemoved(key) == true
        }
    }

    /// Takes effect with the next `refresh`.
    package func configure(_ environment: Environment) {
        state.withLock { $0.environment = environment }
        wakeups.update { $0 += 1 }
    }

    /// Makes the server present the certificate for client nodes, until `run` ends.
    package func serve(on server: HTTPServer) async {
        state.withLock { $0.server = server }
        await refresh()
    }

    // MARK: logins

    package func clientNode(forToken token: String) -> Result<(key: NodeID, name: String), AccessDenial> {
        do {
            let login = try verify(token).login
            return .success((login.key, login.name))
        } catch  where error.status.code == ClientProfile.memberRemovedStatus {
            return .failure(.busy(reason: error.description, retryAfter: 5))
        } catch {
            return .failure(.unauthorized(reason: error.description))
        }
    }

    func standing() throws(ClientRequestFailure) -> MemberStanding {
        try state.withLock { $0.standing }.mapError { ClientRequestFailure($0) }.get()
    }

    func verify(_ token: String) throws(ClientRequestFailure) -> (login: ClientLogin, at: MemberStanding) {
        if case .failure(let obstacle) = state.withLock({ $0.standing }), obstacle.lacksSecret {
            throw ClientRequestFailure(
                status: .unauthorized,
                description: "this node has no client nodes; use the nodes of the client node's site")
        }
        let standing = try standing()
        do {
            return (try standing.rules.verify(login: token), standing)
        } catch {
            if case .removed(let key) = error, !standing.rules.isRemoved(key) { noteRefusal(of: key) }
            throw ClientRequestFailure(error, at: standing)
        }
    }

    private func noteRefusal(of key: NodeID) {
        let isNew = state.withLock {
            $0.refusedKeys.count < ClientNodeTable.limit && $0.refusedKeys.insert(key).inserted
        }
        if isNew { changes.update { $0 += 1 } }
    }

    // MARK: following changes

    /// Runs until the task is cancelled.
    package func run() async {
        async let asking: Void = followPeers()
        var handled = -1
        var last = Observation()
        while !Task.isCancelled {
            let wakeup = wakeups.value
            let observation = observe()
            if wakeup != handled || observation != last { await refresh() }
            handled = wakeup
            last = observation
            let timeout = cluster == nil ? nil : PeriodicTask.timeout(.seconds(1))
            _ = try? await wakeups.wait(within: timeout) { $0 != wakeup }
        }
        await asking
        // Both refer to this object through their responders and access rules.
        state.withLock {
            $0.server = nil
            $0.environment = nil
        }
    }

    private func observe() -> Observation {
        guard let gossip = cluster?.gossip else { return Observation() }
        var observation = Observation()
        observation.generation = gossip.credentials.keyring.value.generation
        observation.revocationNumber = gossip.revocationNumber
        observation.refusals = gossip.refusedBy
        observation.isAlone = !gossip.members.contains { $0.state == .alive }
        guard isInUse.value else { return observation }
        observation.members = gossip.members.map { ["\($0.node)", $0.name ?? "", "\($0.roles)"] }
        observation.ownAddress = ownAddress
        return observation
    }

    /// Derives the standing again, and gives the server the certificates for it.
    package func refresh() async {
        await refreshing.locked { @Sendable [self] in
            guard let configuration = state.withLock({ $0.environment?.configuration }) else { return }
            var standing = await MemberStanding.current(of: key, configuration, cluster: cluster)
            var identities: [Identity] = []
            if let rules = try? standing.get().rules {
                do {
                    identities = try await StateFile.onThread { try self.identities(for: rules) }
                } catch {
                    logger.error("failed to create the certificate for client nodes: \(error)")
                    standing = .failure(
                        .init(reason: "failed to create a certificate: \(error); restart the node"))
                }
            }
            state.withLock { [standing, identities] state in
                state.standing = standing
                state.identities = identities
                state.server?.replace(reserved: identities.map(\.reserved))
            }
            changes.update { $0 += 1 }
        }
    }

    /// Blocks.
    private func identities(for rules: ClientAdmissionRules) throws -> [Identity] {
        let existing = state.withLock { $0.identities }
        return try [rules.current, rules.previous].compactMap(\.self).map { authority in
            if let identity = existing.first(where: { $0.tag == authority.tag }) { return identity }
            let created = try authority.makeServerIdentity()
            let reserved = try ReservedIdentity(
                serverName: authority.tag.serverName, chain: created.chain, key: created.key)
            return Identity(tag: authority.tag, authority: created.authority, reserved: reserved)
        }
    }
}
