import Gossip
import HTTPFront
import Logging
import NIOPosix
import NodeConfig
import NodeEnvironment
import PeerExchange
import Support

/// Rotates the cluster's root key and secret, and completes the rotations that handshakes bring
/// (docs/reference/clusters.md).
package final class RotationService: Responder {
    package static let path = "/api/v1/cluster/rotation"

    private let gossip: GossipService
    private let network: PeerNetwork
    private let connections: PeerConnections
    private let files: ClusterDirectory
    private let logger: Logger
    private let lock = AsyncMutex()
    /// A member that has announced a newer generation.
    private let announcer = Watched(NodeID?.none)

    package init(
        gossip: GossipService, network: PeerNetwork, connections: PeerConnections, files: ClusterDirectory,
        logger: Logger
    ) {
        (self.gossip, self.network, self.connections, self.files, self.logger) = (
            gossip, network, connections, files, logger
        )
    }

    private var keyring: ClusterKeyring { gossip.credentials.keyring.value }

    /// Serves the members of the last rotation, or with `?generation=N&from=NODE`, this node's generation.
    package func respond(to request: Request) -> Answer {
        let (fields, keyring) = (QueryFields(request.query), keyring)
        guard let generation = fields.values("generation").first.flatMap({ Int($0) }) else {
            return .now(
                Response(status: .ok, headers: [:], body: .array(keyring.roots?.carried?.encoded ?? [])))
        }
        if generation > keyring.generation {
            announcer.update { $0 = fields.values("from").first.flatMap { try? NodeID(parsing: $0) } }
        }
        return .now(.text(.ok, "\(keyring.generation - (keyring.roots?.lacksMembers == true ? 1 : 0))"))
    }

    /// Fetches the members of each rotation and saves the keyring, until the task is cancelled.
    package func run() async {
        var saved = keyring.roots
        let interval = Duration.seconds(1)
        await PeriodicTask.run {
            if let node = announcer.update({ $0.take() }) {
                // Only a new handshake brings the secret.
                connections.drop(node)
                await fetchMembers(from: node)
            }
            if keyring.roots?.lacksMembers == true,
                let node = gossip.members.filter({ $0.state == .alive }).randomElement()?.node
            {
                await fetchMembers(from: node)
            }
            guard keyring.roots != saved else { return interval }
            do {
                saved = try await lock.locked { @Sendable [self] in
                    let current = keyring
                    try await NIOThreadPool.singleton.runIfActive { try self.files.write(current) }
                    return current.roots
                }
                if saved?.lacksMembers == false {
                    logger.notice(
                        "the cluster's keys are rotated", metadata: ["generation": "\(keyring.generation)"])
                }
            } catch {
                logger.error("failed to save the cluster's new keys: \(error)")
                return interval + .seconds(60)
            }
            return interval
        }
    }

    private func fetchMembers(from node: NodeID) async {
        var bytes: [UInt8] = []
        while bytes.count < CarriedMembers.byteLimit,
            let reply = try? await network.tunnel(
                TunneledRequest(Self.path, offset: Int64(bytes.count)), at: node, until: .now + .seconds(20)),
            reply.status == 200
        {
            bytes += reply.body
            if reply.body.isEmpty || bytes.count >= reply.total ?? 0 { break }
        }
        if let members = try? CarriedMembers(parsing: bytes) {
            gossip.changeKeyring { $0.setCarriedMembers(members) }
        }
    }

    /// Announces this node's generation, and returns the members that do not confirm it.
    private func lagging(_ members: [MemberView]) async -> [MemberView] {
        let generation = keyring.generation
        let request = TunneledRequest("\(Self.path)?generation=\(generation)&from=\(gossip.credentials.id)")
        return await withTaskGroup(of: MemberView?.self) { [network] group in
            var lagging: [MemberView?] = []
            for (index, member) in members.enumerated() {
                if index >= 32, let result = await group.next() { lagging.append(result) }
                group.addTask {
                    let reply = try? await network.tunnel(request, at: member.node, until: .now + .seconds(5))
                    return reply?.status == 200
                        && reply?.body.prefix { $0 != 10 }.elementsEqual("\(generation)".utf8) == true
                        ? nil : member
                }
            }
            for await result in group { lagging.append(result) }
            return lagging.compactMap(\.self)
        }
    }

    /// - Parameter force: whether to proceed although a member that is up cannot take part.
    /// - Returns: the lines to show.
    func rotate(force: Bool, in mode: NodeMode.Cluster) async throws -> [String] {
        func names(_ members: [MemberView]) -> String {
            members.map { $0.name ?? "\($0.node)" }.sorted().joined(separator: ", ")
        }
        guard let roots = keyring.roots else {
            throw CommandFailure(.usage, "this cluster has no root key; \(mode.rotationRemedy)")
        }
        let signer = try await NIOThreadPool.singleton.runIfActive { [files] in
            try files.loadRootKey(roots.current)
        }
        // A suspected member may well be up, and would be disconnected if it cannot take part.
        var waiting = gossip.members.filter { [.alive, .suspect].contains($0.state) }
        let unable = await lagging(waiting)
        guard unable.isEmpty || force, !roots.lacksMembers else {
            throw CommandFailure(
                .unavailable,
                "nothing was changed, because these members do not respond or run a release without key rotation: \(names(unable)); "
                    + "upgrade them, wait until `edgenode peers` shows them as dead, or pass --force to disconnect them until they catch up"
            )
        }
        let members = await gossip.membersToCarry()
        try await lock.locked { @Sendable [self] in
            let root = try await NIOThreadPool.singleton.runIfActive { [files] in
                try files.createNextRootKey()
            }
            let secret = try ClusterSecret.generate()
            let rotation = KeyRotation(
                number: roots.rotations.count + 1, root: root.id, secret: secret, members: members,
                revocations: gossip.revocationNumber, signer: signer)
            var next = keyring
            guard next.append(rotation, secret: secret), next.setCarriedMembers(members) else {
                throw CommandFailure(.unavailable, "another rotation is in progress")
            }
            try await NIOThreadPool.singleton.runIfActive { [next, files] in
                try files.write(next)
                _ = try files.loadRootKey(root.id)
            }
            gossip.changeKeyring { [next] in
                $0 = next
                return true
            }
        }
        let count = waiting.count
        try await PeriodicTask.poll(every: .seconds(1), within: .seconds(30)) {
            waiting = await lagging(waiting)
            return waiting.isEmpty
        }
        let later = members.serials.count - 1 - (count - waiting.count)
        let confirmed = count - waiting.count
        return [
            "rotated the root key and the cluster secret; the new root key is \(files.rootKey)",
            "\(pluralize(confirmed, "other member")) confirmed, and \(later) will catch up on the next connection"
                + (waiting.isEmpty ? "" : "; up but not confirmed: \(names(waiting))"),
            "earlier join tokens and copies of the root key no longer work",
            "back up the new root key now: earlier backups do not have it",
        ]
    }
}
