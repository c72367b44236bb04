import Gossip
import NodeCluster
import NodeConfig
import NodeEnvironment
import Support

/// The option `--replace` of `cluster init` and `join`: moves a member and its content to another cluster. The command can
/// be repeated after any failure.
struct ClusterMove {
    /// The node's membership before the move.
    let previous: ClusterMembership
    private let location: ClusterCommandContext
    private let data: DataDirectory
    /// A node releases the directory for a moment while it restarts itself.
    private let wasRunning: Bool

    /// Returns nil if the node is in no cluster.
    init?(_ location: ClusterCommandContext) throws {
        guard case .invitation = location.configuration.mode.cluster else {
            throw CommandFailure(
                .configuration,
                "--replace: the configuration forms this node's cluster, with [[cluster.member]] or "
                    + "cluster.kubernetes_secret")
        }
        let folder = location.folder
        let data = DataDirectory(location.configuration.node.dataDirectory)
        if !folder.isJoined { try folder.finishMove() }
        guard folder.isJoined else { return nil }
        self.location = location
        self.data = data
        wasRunning = data.isInUse
        previous = try ClusterMembership.read(folder.membership)
    }

    /// Prepares the move to a cluster that this node creates in its zone.
    func prepareCluster(roles: Roles) throws -> ClusterID {
        try location.admission.prepareMove(
            zone: previous.certificate.zone, roles: roles, store: StoreHandover(location.configuration))
    }

    func prepare(with token: ClusterToken) throws {
        let own = previous.certificate
        let prepared = try? ClusterMembership.read(location.folder.next.membership)
        if prepared?.root != token.root, try location.admission.hasRootKey() {
            throw CommandFailure(
                .usage,
                "nothing was changed, because this node has the root key of its cluster \(own.cluster), and the token is "
                    + "for another cluster; if the token is from before a move, replace it. "
                    + location.folder.leaving("give up this cluster and join the other one"))
        }
        guard token.invitation.zone == own.zone else {
            let roles = own.roles.names.map { " --role \($0)" }.joined()
            throw CommandFailure(
                .usage,
                "nothing was changed, because the token is for the zone \(token.invitation.zone), and this node is in "
                    + "\(own.zone); on the node with the new root key, create a token with: "
                    + "sudo edgenode cluster invite --reusable --zone \(own.zone)\(roles)")
        }
        try location.admission.prepareMove(with: token, store: StoreHandover(location.configuration))
    }

    /// Completes the prepared move, if there is one. A running node restarts for that.
    /// - Parameter token: a token of the new cluster, for `cluster.join_token_file`.
    /// - Returns: whether anything has changed.
    @discardableResult
    func finish(token: ClusterToken, say: (String) -> Void) async throws -> Bool {
        let folder = location.folder
        let isPrepared = folder.next.isJoined
        let hasNewFile = replaceTokenFile(with: token, say: say)
        guard isPrepared || hasNewFile else { return false }
        if wasRunning || data.isInUse {
            // A running node would write the state of its cluster into the new one's directory.
            let run = try await SetupActivation.waitForNode(in: data).run
            guard try await SetupActivation.restart(run, in: data), !folder.next.isJoined else {
                throw CommandFailure(
                    .unavailable,
                    "the node has not moved to the new cluster yet; check its log, restart it, and repeat this command"
                )
            }
        } else {
            try folder.finishMove()
        }
        if isPrepared { try describe(say: say) }
        return true
    }

    /// The node reports a token of another cluster as a problem.
    /// - Returns: whether the file has changed.
    private func replaceTokenFile(with token: ClusterToken, say: (String) -> Void) -> Bool {
        guard let path = location.configuration.mode.cluster.tokenFile,
            let text = ClusterToken.text(inFile: path), let old = try? ClusterToken(parsing: text),
            old.root != token.root
        else { return false }
        do throws(CommandFailure) {
            if old.root == previous.root { try old.write(to: location.folder.path + "/join.token") }
            try token.write(to: path)
        } catch {
            Terminal.printError(
                "warning: \(error.message); put the new token into \(path), and restart the node")
            return false
        }
        say("replaced the token in \(path)")
        return true
    }

    private func describe(say: (String) -> Void) throws {
        let configuration = location.configuration
        say(
            "moved this node and its content from the cluster \(previous.certificate.cluster), whose files are in "
                + "\(data.path)/left-cluster-*")
        let roles = try ClusterMembership.read(location.folder.membership).certificate.roles
        let lost = previous.certificate.roles.subtracting(roles).names.joined(separator: " ")
        if !lost.isEmpty {
            let name = configuration.node.shownName ?? "\(location.admission.key.id)"
            say(
                "for its earlier roles, run on the node with the new root key: sudo edgenode cluster grant \(name) \(lost)"
            )
        }
        if configuration.provided.hasBucket {
            say("if the earlier cluster owned the bucket, run on one member: sudo edgenode bucket attach")
        }
        say("client nodes must join again, with a token from: sudo edgenode cluster invite --client")
    }
}
