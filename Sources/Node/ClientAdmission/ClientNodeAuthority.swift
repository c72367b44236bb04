import Access
import ClientConfig
import Gossip
import HTTPFront
import Logging
import NodeCluster
import NodeConfig
import NodeTrust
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

    struct State: Sendable {
        var environment: Environment?
        var server: HTTPServer?
        var standing = Result<MemberStanding, MemberStanding.Obstacle>.failure(
            .init(reason: "this node is starting; try again"))
        /// Increases with each new standing.
        var version = 0
        var identities: ServerIdentities?
        var ledger: MemberLedger?
        var peers = MemberAddresses()
        /// When the last client token that this node has created expires, in seconds since 1970.
        var tokenExpiry: Int64 = 0
        /// The logins that the standing has accepted, by their text, because each request has one.
        var logins: [String: SignedLogin] = [:]
        /// The client nodes that were refused because their token is revoked, which names no keys.
        var refusedKeys: Set<NodeID> = []
    }

    /// The facts outside the configuration on which the standing and the profiles depend.
    private struct Observation: Equatable {
        struct Member: Equatable {
            let key: NodeID
            let name: String?
            let roles: Roles
        }

        var certificate: NodeCertificate?
        var generation: Int?
        var revocationNumber: UInt64?
        var refusals: [Endpoint: String]?
        var isAlone: Bool?
        var members: [Member]?
        var ownAddress: String?
    }

    /// The most logins, and the most refused keys, that a member remembers.
    private static let cacheLimit = 1024

    /// Increases whenever a profile may have changed, or a client node was removed.
    package let changes = Watched(0)
    let key: NodeKey
    let cluster: ClusterRuntime?
    let state = Mutex(State())
    /// Whether a client node has asked for a profile. Until then, this node does not insist on its peers' addresses.
    let isInUse = Watched(false)
    private let wakeups = Watched(0)
    private let refreshing = AsyncMutex()
    private let ledgerFile: LedgerFile
    private let logger: Logger

    package init(key: NodeKey, cluster: ClusterRuntime?, logger: Logger) {
        self.key = key
        self.cluster = cluster
        self.logger = logger
        ledgerFile = LedgerFile(in: cluster?.files, logger: logger)
        cluster?.gossip.observe { [wakeups] event in
            switch event {
            case .revoked, .roles, .certified: wakeups.update { $0 += 1 }
            default: break
            }
        }
    }

    /// The tags for which this node answers. Empty unless it can serve client nodes.
    package var tags: [ClientTag] { state.withLock { $0.identities?.all.map(\.tag) ?? [] } }

    /// This node's client listener as `host:port`. Nil unless it can serve client nodes on other machines.
    package var ownAddress: String? {
        guard let server = state.withLock({ $0.identities == nil ? nil : $0.server }) else { return nil }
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

    func verify(_ token: String) throws(ClientRequestFailure) -> SignedLogin {
        if let accepted = state.withLock({ $0.logins[token] }) { return accepted }
        if case .failure(let obstacle) = state.withLock({ $0.standing }), obstacle.lacksSite {
            throw ClientRequestFailure(
                status: .unauthorized,
                description: "this node has no client nodes; use the nodes of the client node's site")
        }
        let (result, version) = state.withLock { ($0.standing, $0.version) }
        let standing = try result.mapError { ClientRequestFailure($0) }.get()
        do {
            let login = try standing.rules.verify(login: token)
            state.withLock { state in
                if state.version == version, state.logins.count < Self.cacheLimit {
                    state.logins[token] = login
                }
            }
            recordSigner(of: login, at: standing)
            return login
        } catch {
            if case .removed(let key) = error, !standing.rules.isRemoved(key) { noteRefusal(of: key) }
            throw ClientRequestFailure(error, at: standing)
        }
    }

    /// Keeps a login valid after its signer is gone, even if the ledger had no room when that member joined.
    private func recordSigner(of login: SignedLogin, at standing: MemberStanding) {
        guard let ledger = state.withLock({ $0.ledger }) else { return }
        let unrecorded = standing.loginSigners.filter {
            $0.node == login.signer && !ledger.hasSigner($0.node)
        }
        guard !unrecorded.isEmpty else { return }
        Task { await refresh(adding: [LedgerNews(activeSigners: unrecorded)]) }
    }

    private func noteRefusal(of key: NodeID) {
        let isNew = state.withLock {
            $0.refusedKeys.count < Self.cacheLimit && $0.refusedKeys.insert(key).inserted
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
        observation.certificate = gossip.certifiedRecord.certificate
        observation.members = gossip.members.map { .init(key: $0.node, name: $0.name, roles: $0.roles) }
        if isInUse.value { observation.ownAddress = ownAddress }
        return observation
    }

    /// Derives the standing again, and gives the server the certificates for it.
    package func refresh() async { await refresh(adding: []) }

    func refresh(adding news: [LedgerNews]) async {
        await refreshing.locked { @Sendable [self] in
            guard let configuration = state.withLock({ $0.environment?.configuration }) else { return }
            var standing = await MemberStanding.current(of: key, configuration, cluster: cluster)
            var identities: ServerIdentities?
            if var current = try? standing.get() {
                let ledger = await updateLedger(of: &current, news: news)
                standing = .success(current)
                do {
                    identities = try await StateFile.onThread { [current] in
                        try ServerIdentities(
                            current.proof(with: ledger), rules: current.rules,
                            replacing: self.state.withLock { $0.identities })
                    }
                } catch {
                    logger.error("failed to create the certificate for client nodes: \(error)")
                    standing = .failure(
                        .init(reason: "failed to create a certificate: \(error); restart the node"))
                }
            }
            state.withLock { [standing, identities] state in
                state.standing = standing
                state.identities = identities
                state.version += 1
                state.logins = [:]
                state.server?.replace(reserved: identities?.all.map(\.reserved) ?? [])
            }
            changes.update { $0 += 1 }
        }
    }

    private func updateLedger(of standing: inout MemberStanding, news: [LedgerNews])
        async -> MemberLedger
    {
        let tag = standing.roster.tag
        let known = state.withLock { $0.ledger?.tag == tag ? $0.ledger : nil }
        let before = if let known { known } else { await ledgerFile.load(for: tag) }
        var ledger = before
        standing.merge(into: &ledger, news: news)
        if ledger != before { await ledgerFile.save(ledger) }
        state.withLock { [ledger] in $0.ledger = ledger }
        return ledger
    }
}
