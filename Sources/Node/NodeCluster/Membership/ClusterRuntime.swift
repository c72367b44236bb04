import Bandwidth
import ChunkStore
import Glibc
import Gossip
import HTTPFront
import Logging
import NIOPosix
import NodeConfig
import NodeEnvironment
import NodeLogging
import PeerExchange
import Problems
import PullThrough
import Routing
import Support
import ZoneCopies

/// This node's cluster services: gossip, connections to peers, and the server for peers. It starts in two
/// steps, `bind` and `serve`, because the content that it serves comes from components that depend on it.
package final class ClusterRuntime: Sendable {
    package let files: ClusterDirectory
    package let gossip: GossipService
    package let network: PeerNetwork
    package let connectivityProbes: PeerProber
    package let rotation: RotationService
    package let rootKeyService: RootKeyService
    /// Nil unless the members are the nodes of an enrolled site.
    package let neighbors: SiteNeighbors?
    /// Whether the node knew any peer addresses at startup.
    let hasSeeds: Bool
    /// Empty outside Kubernetes.
    let pods: Watched<PodAddresses>
    /// The source of the reports on remote members. Nil until `report(from:)`.
    let zoneView = Watched<ZoneView?>(nil)
    private let connections: PeerConnections
    private let pieceLists: PieceListStore
    private let identity: SessionIdentity
    private let limits: SessionLimits
    private let revocations: RevocationAge
    let mode: NodeMode.Cluster
    private let settings: ClusterSettings
    let addresses: ClusterAddresses
    private let logger: Logger
    private let credentials: ClusterCredentials
    private let running: Running
    /// The names of a head office's pods. Nil elsewhere, and until the API has listed them.
    private let podNames = Watched<Set<String>?>(nil)

    /// The state that `serve` starts.
    private actor Running {
        var server: PeerServer?
        /// Observes the store for as long as it is retained.
        private var inventory: PeerInventory?
        private var tasks: [Task<Void, Never>] = []

        func begin(
            _ server: PeerServer, _ inventory: PeerInventory, _ follow: @escaping @Sendable () async -> Void
        ) {
            (self.server, self.inventory) = (server, inventory)
            tasks = [Task { await inventory.run() }, Task { await follow() }]
        }

        func end() async {
            for task in tasks { task.cancel() }
            inventory = nil
            await server?.stop()
        }
    }

    private init(
        gossip: GossipService, network: PeerNetwork, connections: PeerConnections, pieceLists: PieceListStore,
        identity: SessionIdentity, limits: SessionLimits, revocations: RevocationAge,
        configuration: NodeConfiguration, addresses: ClusterAddresses,
        credentials: ClusterCredentials, files: ClusterDirectory, logger: Logger
    ) {
        self.files = files
        self.gossip = gossip
        self.network = network
        self.connections = connections
        self.pieceLists = pieceLists
        self.identity = identity
        self.limits = limits
        self.credentials = credentials
        self.revocations = revocations
        self.logger = logger
        self.addresses = addresses
        mode = configuration.mode.cluster
        settings = configuration.cluster
        hasSeeds = !addresses.known.isEmpty
        pods = Watched(
            settings.kubernetesSecret.flatMap { _ in PodAddresses.read(from: files) } ?? PodAddresses())
        running = Running()
        rotation = RotationService(
            gossip: gossip, network: network, connections: connections, files: files, logger: logger)
        rootKeyService = RootKeyService(gossip: gossip, files: files, logger: logger)
        connectivityProbes = PeerProber(gossip: gossip, connections: connections)
        if case .site = configuration.mode.cluster {
            neighbors = SiteNeighbors(gossip: gossip, connections: connections, logger: logger)
        } else {
            neighbors = nil
        }
    }

    /// Whether this node rejects expired certificates.
    package var hasStrictExpiry: Bool { settings.strictExpiry }

    /// The salt of the names that members announce.
    var nameSalt: UInt32 { HashedNames.salt(of: credentials.cluster) }

    /// Binds the UDP socket. Returns nil if this node is not in a cluster.
    /// - Throws: `CommandFailure` with the problem and the remedy, or `ClusterStartupError` if the node
    ///   should run without the cluster.
    package static func bind(
        _ configuration: NodeConfiguration, folder: DataDirectory, key: NodeKey, bandwidth: BandwidthLimiter,
        output: LogOutput, version: String
    ) async throws -> ClusterRuntime? {
        let settings = configuration.cluster
        let mode = configuration.mode.cluster
        let files = ClusterDirectory(folder)
        if let token = mode.tokenFile, !files.isJoined {
            try join(token, files, key: key, logger: output.logger("cluster"))
        }
        guard files.isJoined || mode.list != nil else { return nil }
        if case .site(_, _, let nodeKey) = mode, nodeKey != "\(key.id)" {
            let reason = "\(folder.key) is not the key that joined the site"
            throw ClusterStartupError(problem: Problem(.standaloneWrongKey, ["reason": reason]))
        }
        let (credentials, invitedBy) = try credentials(mode, files, key: key)
        let seeds = invitedBy + Self.seeds(configuration, own: key.id)
        let revocations: RevocationList?
        do { revocations = try files.readRevocations() } catch { throw ClusterStartupError(error.message) }
        let logger = output.logger("cluster")
        do { try files.create() } catch {
            // Members that are listed in the configuration need nothing from this directory.
            logger.error(
                "failed to create the cluster directory; cluster membership (gossip) state is not saved",
                metadata: ["reason": "\(error)"])
        }
        let addresses = ClusterAddresses(settings, seeds: seeds)
        var own = addresses.own()
        if own.isEmpty { own = addresses.none }
        var gossipSettings = GossipConfiguration(
            endpoints: own, seeds: addresses.known, zoneOrder: settings.zoneOrder,
            name: configuration.node.shownName ?? "", isParent: settings.isParent,
            software: "edgenode \(version)")
        gossipSettings.namedSeedPorts = addresses.namedSeedPorts
        let announcement = configuration.announcement(
            salt: HashedNames.salt(of: credentials.cluster), byteLimit: MemberRecord.namesByteLimit)
        gossipSettings.announce(names: announcement.bytes)
        let group = MultiThreadedEventLoopGroup.singleton
        let gossip: GossipService
        do {
            gossip = try await GossipService.bind(
                gossipSettings, credentials: credentials,
                trust: credentials.trust(strictExpiry: settings.strictExpiry),
                host: settings.host, port: settings.listen.port, stateFile: files.state, group: group,
                logger: AdviceCorrectingLogHandler.wrapping(logger, for: mode),
                beaconInterfaces: { !NetworkInterfaces.isForGuests($0) })
        } catch {
            throw CommandFailure(
                .unavailable,
                "cluster.listen: cannot listen on UDP \(settings.listen): \(HTTPServerError.cause(error))")
        }
        if let revocations { gossip.applyRevocations(revocations) }
        var limits = SessionLimits()
        limits.uploadRate = settings.uploadRate
        limits.streamsAtOnce = settings.uploadStreams
        let counters = ExchangeCounters(link: bandwidth.link)
        var identity = SessionIdentity(
            credentials: credentials, certifiedRecord: { gossip.certifiedRecord },
            admit: { await gossip.admit($0, dialed: $1) })
        identity.rotate = { step in gossip.changeKeyring { (try? $0.append(steps: step)) != nil } }
        let connections = PeerConnections(
            identity: identity, limits: limits, counters: counters, group: group, logger: logger
        ) { node in gossip.members.first { $0.node == node && $0.state != .left }?.endpoint }
        // Disconnect a node as soon as it is no longer a member.
        gossip.observe { event in
            switch event {
            // New roles may change what the peer is allowed to access.
            case .refused(let node, _), .roles(let node, _): connections.drop(node)
            case .certified(let certificate): keep(certificate, in: files, logger)
            case .died(let node): connections.retire(node)
            // Gossip may not know every connected node, so drop all. Remaining members reconnect.
            case .revoked: connections.dropAll()
            default: break
            }
        }
        let pieceLists = PieceListStore(credentials: credentials)
        let oldest = settings.revocationMaxAge
        let age = RevocationAge(
            limit: oldest > .zero ? oldest : nil, age: { gossip.revocationAge }, logger: logger)
        let meter = SourceMeter(bandwidth: bandwidth)
        let caller = ThrottledPeerCaller(connections, bandwidth: bandwidth, meter: meter) { node in
            gossip.members.first { $0.node == node }?.zone == credentials.zone
        }
        let network = PeerNetwork(
            gossip: gossip, caller: caller, pieceLists: pieceLists, counters: counters, meter: meter,
            revocations: age,
            logger: logger)
        logger.notice(
            "cluster mode enabled",
            metadata: [
                "cluster": "\(credentials.cluster)", "zone": "\(credentials.zone)",
                "roles": "\(credentials.roles)",
                "address": "\(own[0])",
            ])
        return ClusterRuntime(
            gossip: gossip, network: network, connections: connections, pieceLists: pieceLists,
            identity: identity,
            limits: limits, revocations: age, configuration: configuration, addresses: addresses,
            credentials: credentials, files: files, logger: logger)
    }

    /// Joins the cluster with a provisioned token file, as machine images and containers do.
    private static func join(
        _ file: String, _ files: ClusterDirectory, key: NodeKey, logger: Logger
    ) throws(ClusterStartupError) {
        do throws(CommandFailure) {
            let content = try JoinTokenFile(file)
            if case .absent = content {
                logger.warning(
                    "the join token file does not exist yet; running without a cluster",
                    metadata: ["file": "\(file)"])
            }
            guard case .cluster(let token) = content else { return }
            try ClusterEnrollment(folder: files, key: key).join(token)
            logger.notice(
                "joined the cluster",
                metadata: [
                    "cluster": "\(ClusterID(root: token.root))", "zone": "\(token.invitation.zone)",
                ])
        } catch {
            throw ClusterStartupError(
                problem: Problem(.standaloneJoinFailed, ["reason": "failed to join: \(error)"]))
        }
    }

    /// Saves this node's new certificate. Otherwise the node would restart with its old roles until a peer
    /// sent the certificate again.
    private static func keep(_ certificate: NodeCertificate, in files: ClusterDirectory, _ logger: Logger) {
        NIOThreadPool.singleton.submit { _ in
            do throws(CommandFailure) {
                var membership = try ClusterMembership.read(files.membership)
                let hasNewRoles = membership.certificate.roles != certificate.roles
                membership.certificate = certificate
                try membership.write(to: files.membership)
                guard hasNewRoles else { return }
                logger.notice("this node's roles changed", metadata: ["roles": "\(certificate.roles)"])
            } catch {
                logger.error("failed to save this node's new certificate: \(error)")
            }
        }
    }

    /// Starts gossip and serves `content` to peers.
    /// - Parameter link: receives the bytes of gossip with other zones.
    package func serve(_ content: any LocalContent, inventory: PeerInventory, link: LinkBytes) async throws {
        let answers = ContentServer(
            content: content, pieceLists: pieceLists, credentials: credentials, limits: limits,
            services: network.services, revocations: revocations, logger: logger)
        let (gossip, connectivityProbes) = (gossip, connectivityProbes)
        let server: PeerServer
        do {
            server = try await PeerServer.start(
                host: settings.host, port: settings.listen.port, identity: identity, limits: limits,
                counters: network.counters, group: MultiThreadedEventLoopGroup.singleton, logger: logger,
                // A peer that has just restarted may ask this node to read its log.
                onConnect: { [connections] in connections.forgetFailure(of: $0) },
                serve: { request, peer in
                    switch request {
                    case .exchange(let bytes): .ok(await gossip.answerExchange(bytes, from: peer.id))
                    case .trial: await connectivityProbes.answer(peer.id)
                    default: await answers.answer(request, for: peer)
                    }
                })
        } catch {
            throw CommandFailure(
                .unavailable,
                "cluster.listen: cannot listen on TCP \(settings.listen): \(HTTPServerError.cause(error))")
        }
        gossip.observe { event in
            switch event {
            case .refused(let node, _), .roles(let node, _): server.drop(node)
            case .revoked: server.dropAll()
            default: break
            }
        }
        usePodsAsSeeds()
        let (addresses, logger) = (addresses, logger)
        await running.begin(server, inventory) {
            async let counting: Void = CrossZoneGossip.count(gossip, into: link)
            await addresses.follow(gossip, logger: logger)
            await counting
        }
        gossip.begin(with: connections)
        neighbors?.setListed(addresses.knownByNode)
    }

    /// Returns the inventory that announces this node's content under the IDs that peers look up.
    package func inventory(of store: ChunkStore, names: SharedNames, logger: Logger) -> PeerInventory {
        let (gossip, secret) = (gossip, credentials.secret)
        let (hasNeighbors, zone) = (Watched(false), credentials.zone)
        @Sendable func noteMembers(of gossip: GossipService?) {
            guard !hasNeighbors.value, gossip?.members.contains(where: { $0.zone == zone }) == true else {
                return
            }
            hasNeighbors.update { $0 = true }
        }
        gossip.observe { [weak gossip] _ in noteMembers(of: gossip) }
        noteMembers(of: gossip)
        return PeerInventory(store: store, names: names, hasNeighbors: hasNeighbors, logger: logger) {
            gossip.hold(add: $0.map { $0.id(secret: secret) }, remove: $1.map { $0.id(secret: secret) })
        }
    }

    /// Adds the zone's remote members to the connectivity reports.
    package func report(from source: ZoneView) { zoneView.update { $0 = source } }

    /// Applies a changed static member list, and contacts the new addresses.
    package func setStaticMembers(of configuration: NodeConfiguration) {
        guard let list = configuration.mode.cluster.list else { return }
        gossip.setStaticMembers(list.members)
        addresses.replaceSeeds(Self.seeds(configuration, own: credentials.key.id))
        neighbors?.setListed(addresses.knownByNode)
    }

    /// Records the IP addresses of the installation's pods, and uses them as seeds.
    func setPods(_ hosts: [String], names: Set<String>?) async throws {
        podNames.update { $0 = names }
        let (last, port) = (pods.value, UInt16(clamping: settings.listen.port))
        var next = PodAddresses(
            current: Set(hosts.compactMap { Endpoint(host: $0, port: port)?.description }))
        next.removed = last.current.union(last.removed).subtracting(next.current)
            .intersection(gossip.members.map(\.endpoint.description))
        guard next != last else { return }
        pods.update { [next] in $0 = next }
        usePodsAsSeeds()
        try await PodAddresses.file(in: files).save(json: next)
    }

    private func usePodsAsSeeds() {
        guard mode.list == nil else { return }
        let others = pods.value.current.subtracting([gossip.endpoint.description]).sorted()
        addresses.replaceSeeds(addresses.initial + others.prefix(ClusterToken.seedLimit).map { ($0, nil) })
    }

    /// The peers, except for the machines that were removed from Kubernetes.
    var expectedMembers: [MemberView] {
        // The pod of a head office also loses its address when it restarts.
        if podNames.value != nil { return gossip.members.filter { !isScaledDown($0) } }
        let removed = pods.value.removed
        return gossip.members.filter { $0.state == .alive || !removed.contains($0.endpoint.description) }
    }

    /// Whether the member was a pod of this head office, which now has fewer replicas.
    package func isScaledDown(_ member: MemberView) -> Bool {
        guard member.state != .alive, let names = podNames.value, let name = member.name else { return false }
        // Other members have joined with a token, and are not named like the pods of the StatefulSet.
        return !names.contains(name) && names.contains { $0.dropLast() == name.dropLast() }
    }

    /// The address that this node advertises, or nil while the machine has none.
    package var advertisedAddress: String? {
        gossip.certifiedRecord.record.endpoints.first { !addresses.none.contains($0) }?.description
    }

    /// Returns the addresses of the other static members, and `cluster.seeds`.
    private static func seeds(_ configuration: NodeConfiguration, own: NodeID) -> [(
        address: String, node: NodeID?
    )] {
        let members = configuration.mode.cluster.list?.members ?? []
        let listed = members.compactMap { member -> (address: String, node: NodeID?)? in
            guard member.key != own, let address = member.address else { return nil }
            return (address, member.key)
        }
        return listed + configuration.cluster.seeds.map { ("\($0)", nil) }
    }

    /// Leaves the cluster gracefully and releases all resources.
    package func stop() async {
        await gossip.stop()
        await running.end()
        network.services.removeAll()
        zoneView.update { $0 = nil }
        await connections.stop()
    }

    /// Returns the node's credentials, and the seeds of its invitation.
    /// - Throws: `ClusterStartupError` if this node's own files are unusable, or `CommandFailure` for a
    ///   configuration error.
    private static func credentials(
        _ mode: NodeMode.Cluster, _ files: ClusterDirectory, key: NodeKey
    ) throws -> (ClusterCredentials, [(address: String, node: NodeID?)]) {
        if let list = mode.list {
            let secret: ClusterSecret
            do throws(CommandFailure) { secret = try mode.readSecret(of: list) } catch {
                if case .site = mode { throw ClusterStartupError(error.message) }
                // A missing file is a configuration error; a corrupt file is not.
                if error.status == .badData { throw ClusterStartupError(error.message) }
                throw error
            }
            do {
                return (try ClusterCredentials(key: key, secret: secret, members: list.members), [])
            } catch {
                throw CommandFailure(
                    .configuration, "this node cannot take part in its cluster: \(error)")
            }
        }
        let (membership, keyring): (ClusterMembership, ClusterKeyring)
        do throws(CommandFailure) {
            membership = try ClusterMembership.read(files.membership)
            keyring = try files.readKeyring(root: membership.root)
        } catch {
            throw ClusterStartupError("\(error)")
        }
        do {
            let credentials = try ClusterCredentials(
                key: key, keyring: keyring, root: membership.root, certificate: membership.certificate)
            return (credentials, membership.seeds.map { ($0.address, $0.node) })
        } catch {
            throw ClusterStartupError("\(files.membership) is not valid for this node: \(error)")
        }
    }
}

/// An error that keeps a member from taking part in its cluster. The node still serves its cached content.
package struct ClusterStartupError: Error {
    package let problem: Problem
}

extension ClusterStartupError {
    /// - Parameter reason: why one of the node's own files is unusable.
    init(_ reason: String) { problem = Problem(.standalone, ["reason": reason]) }
}
