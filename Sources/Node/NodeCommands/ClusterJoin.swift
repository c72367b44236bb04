import Gossip
import NodeCluster
import NodeConfig
import NodeEnvironment
import NodeRuntime
import Support

/// `edgenode join` with a cluster token.
struct ClusterJoin {
    /// The output of `--json`. The optional fields need `--start`.
    private struct Output: Encodable {
        var changed: Bool
        let cluster: String
        var zone: String?
        var running: Bool?
        /// Whether the node has reached another member.
        var met: Bool?
        var sharesPrivate: Bool?
        var clientCommand: String?
        var goCommand: String?
    }

    private static let meetingTimeout = Duration.seconds(15)

    let command: JoinCommand
    let token: ClusterToken

    func run() async throws {
        let start = command.start ? try ClusterStart(command.options, seeds: command.seed) : nil
        let location = try ClusterCommandContext(command.options)
        let move = command.replace ? try ClusterMove(location) : nil
        let saved = try? ClusterMembership.read(location.folder.membership)
        let isMember = (command.ifMissing || command.start || command.replace) && saved?.root == token.root
        if isMember, let saved { try await checkIsNotRevoked(saved, location) }
        let invitation = (isMember ? saved?.certificate.invitation : nil) ?? token.invitation
        if command.start { try confirmSharing(invitation.roles.contains(.private), asks: saved == nil) }
        var output = Output(changed: !isMember, cluster: "\(ClusterID(root: token.root))")
        if let move {
            if isMember { try location.folder.discardMove() } else { try move.prepare(with: token) }
            output.changed = try await move.finish(token: token, say: say)
        } else if !isMember {
            try StoreHandover(location.configuration).recordOwner()
            try location.admission.join(token)
        }
        let joined = "joined the cluster \(output.cluster), zone \(invitation.zone)"
        let stays = "this node is already in the cluster \(output.cluster)"
        guard let start else {
            if command.json { return try Terminal.show(snakeCaseJSON: output) }
            if isMember { return Terminal.show(output.changed ? stays : "\(stays); nothing changed") }
            let hasRestarted = move != nil && DataDirectory(location.configuration.node.dataDirectory).isInUse
            return Terminal.show(
                "\(joined)\n" + (hasRestarted ? "the node is running" : "next: start or restart the node"))
        }

        say(isMember ? stays : joined)
        var outcome = try await start.run(say: say)
        if outcome.report != nil { outcome.report = try await meet(outcome.configuration) }
        let seeds = token.seeds.map(\.address) + outcome.configuration.cluster.seeds.map(\.description)
        let hasMet = outcome.report?.peers.contains { $0.state == "alive" } == true
        let clients = ZoneClients(outcome, seeds: seeds)
        let isShared = outcome.report?.roles.contains("private") ?? invitation.roles.contains(.private)
        let name = outcome.configuration.node.shownName ?? "\(location.admission.key.id)"
        let remedy =
            "run on the first machine `sudo edgenode cluster init --start --share-private` for the members of "
            + "its zone, or `sudo edgenode cluster grant \(name) private` for this node"
        say(PrivateSharing.summary(isShared: isShared, remedy: remedy))
        guard command.json else { return clients.lines.forEach(Terminal.show) }
        output.changed = output.changed || outcome.changed
        output.zone = invitation.zone.text
        (output.running, output.met, output.sharesPrivate) = (outcome.report != nil, hasMet, isShared)
        (output.clientCommand, output.goCommand) = (clients.command, clients.goCommand)
        try Terminal.show(snakeCaseJSON: output)
    }

    /// Only an operator may readmit a revoked node, so it does not join again even if the token would admit it.
    private func checkIsNotRevoked(_ membership: ClusterMembership, _ location: ClusterCommandContext)
        async throws
    {
        let configuration = location.configuration
        let report = try? await configuration.nodeIfRunning()?.cluster()
        var reason = (report?.refusedBy ?? []).map(\.reason).first(where: TrustError.isRevocation)
        if reason == nil {
            let check = RevocationCheck(configuration.cluster, enrollment: location.admission)
            reason = await check.rejection(of: membership, seeds: token.seeds)
        }
        guard let reason else { return }
        throw CommandFailure(
            .noPermission,
            "nothing was changed, because this node is revoked from the cluster \(membership.certificate.cluster)\n"
                + "if it should be a member: " + configuration.mode.cluster.readmissionRemedy(after: reason))
    }

    /// The root key has signed the choice into the token, so this node can only accept it or stay out.
    private func confirmSharing(_ isShared: Bool, asks: Bool) throws(CommandFailure) {
        var isWanted = command.sharing.sharePrivate ?? isShared
        if isShared, asks {
            isWanted = try command.sharing.choice(
                asking: "The members of this cluster share private images and modules. Join it?",
                default: true,
                json: command.json)
        }
        guard isWanted != isShared else { return }
        let fact = isShared ? "shares" : "does not share"
        let flag = isWanted ? "--share-private" : "--no-share-private"
        let role = isWanted ? " --role private" : ""
        let invite = "sudo edgenode cluster invite --zone \(token.invitation.zone)\(role)"
        throw CommandFailure(
            .usage,
            "nothing was changed, because the token \(fact) private content; get another token on the first "
                + "machine, with `\(invite)` for this node, or with "
                + "`sudo edgenode cluster init --start \(flag)` to change that machine's whole zone")
    }

    /// Waits for the first contact, and reports its result.
    private func meet(_ configuration: NodeConfiguration) async throws -> ClusterSummary {
        var report = try await PeersCommand.report(of: configuration)
        var alive: [String] {
            // A member that has just revoked this node still counts as alive for a while.
            let refusing = Set((report.refusedBy ?? []).map { $0.address })
            let members = report.peers.filter { $0.state == "alive" && !refusing.contains($0.address) }
            return members.map { $0.name ?? $0.address }.sorted()
        }
        _ = try await PeriodicTask.poll(every: .milliseconds(200), within: Self.meetingTimeout) {
            report = try await PeersCommand.report(of: configuration)
            return !alive.isEmpty || report.refusedBy?.isEmpty == false
        }
        if !alive.isEmpty {
            // The first member that responds introduces the others.
            try await Task.sleep(for: .seconds(1))
            report = try await PeersCommand.report(of: configuration)
        }
        if !alive.isEmpty {
            say("met \(pluralize(alive.count, "member")): \(abridged(alive, to: 8))")
        } else if let refusal = report.refusedBy?.first {
            let remedy = configuration.mode.cluster.readmissionRemedy(after: refusal.reason)
            throw CommandFailure(.noPermission, "\(refusal.address): \(refusal.reason)\n\(remedy)")
        } else {
            Terminal.printError(
                "warning: this node has not met another member yet, and keeps trying. Check that one is running, and that "
                    + "UDP and TCP port \(configuration.cluster.listen.port) are open; or repeat this command with --seed ADDRESS"
            )
        }
        return report
    }

    /// With `--json`, standard output has nothing else.
    private func say(_ line: String) {
        if command.json { Terminal.printError(line) } else { Terminal.show(line) }
    }
}
