import ArgumentParser
import FoundationEssentials
import Glibc
import Gossip
import NodeCluster
import NodeEnvironment
import NodeRuntime
import Support

struct ClusterInitCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "init",
        abstract: "Create a cluster with this node as its first member.",
        discussion: """
            With --start, the node listens on the network, the service starts, and the command prints the command \
            for the other machines. With --token-file, it writes their token to a file, for cluster.join_token_file. \
            Both forms can be repeated to get another token. The members of a zone trust each other's tags and \
            version lists, so keep the token secret.

            Without these options, the command only creates the cluster. Restart the node after it.

            The root key (cluster/root.key in the data directory) signs tokens and revocations. Nodes do not need \
            it to run: move it to a safe place once all nodes have joined.

            If the root key is lost, run the command with --replace on one member. It moves that node to a new \
            cluster with its zone, roles and content, and prints the command for the other members. A running node \
            restarts, and cluster.join_token_file gets the new token. A node that has its cluster's root key stays \
            in that cluster, so the command can be repeated.

            EXAMPLES
              sudo edgenode cluster init --start --zone oslo
              sudo edgenode cluster init --start --share-private --valid 1h --json
              sudo edgenode cluster init --zone oslo --token-file /etc/edgenode/join.token
              sudo edgenode cluster init --replace
            """)

    private struct Output: Encodable {
        let changed: Bool
        let cluster: String
        let zone: String
        let sharesPrivate: Bool
        let expires: String
        /// The next two are nil with `--token-file`.
        let token: String?
        let command: String?
        /// The rest is nil without `--start`.
        let running: Bool?
        let clientCommand: String?
        let goCommand: String?
    }

    /// Each seed makes the token about 60 characters longer.
    private static let neighborLimit = 3

    @Option(name: .long, help: "The zone of this node.") var zone = DefaultedName(
        default: Zone.standard.text)
    @Flag(help: "Listen on the network, start the service, and print the command for the other machines.")
    var start = false
    @Option(help: ArgumentHelp("Write the token for the other machines to this file.", valueName: "file"))
    var tokenFile: String?
    @Flag(help: "Move this node and its content from a cluster whose root key is lost to a new one.")
    var replace = false
    @OptionGroup var sharing: PrivateSharing
    @Option(help: ArgumentHelp("How long the token is valid. The default is 7d.", valueName: "duration"))
    var valid: String?
    @Option(
        name: .long,
        help: "A cluster role for this node: private, resolver, rollout or issuer. May be repeated.")
    var role: [String] = []
    @Flag(help: "Print one JSON object.") var json = false
    @OptionGroup var options: ConfigurationOptions

    private var createsToken: Bool { start || tokenFile != nil || replace }

    func validate() throws {
        if !createsToken, json || valid != nil || sharing.sharePrivate != nil {
            throw ValidationError(
                "--share-private, --valid and --json need --start, --token-file or --replace")
        }
        if sharing.sharePrivate == false, role.contains("private") {
            throw ValidationError("--no-share-private and --role private exclude each other")
        }
    }

    func run() async throws {
        guard !createsToken else { return try await runWithToken() }
        let location = try ClusterCommandContext(options)
        let roles = try ClusterCommandContext.roles(role)
        try create(location, roles: roles)
        if !roles.contains(.private) {
            let name = location.configuration.node.shownName ?? "\(location.admission.key.id)"
            Terminal.show(
                "peers will not serve private content to this node; to allow that, start the node and run: edgenode cluster grant \(name) private"
            )
        }
        Terminal.show("next: start or restart the node, then run: edgenode cluster invite")
    }

    private func create(_ location: ClusterCommandContext, roles: Roles) throws {
        let cluster = try location.admission.makeCluster(
            zone: try ClusterCommandContext.zone(zone.text),
            roles: roles.union(location.configuration.tlsDirectory.isIssuer ? .issuer : []))
        announce(cluster, location)
    }

    private func announce(_ cluster: ClusterID, _ location: ClusterCommandContext) {
        say("created cluster \(cluster)")
        say("its root key is \(location.folder.rootKey): keep it safe, preferably off this machine")
    }

    private func runWithToken() async throws {
        let lifetime = try ClusterCommandContext.tokenLifetime(valid ?? "7d")
        let starter = start ? try ClusterStart(options) : nil
        let location = try ClusterCommandContext(options)
        let move = replace ? try ClusterMove(location) : nil
        let isMoving = try move != nil && !location.admission.hasRootKey()
        let isNew = isMoving || !location.folder.isJoined
        try check(location, isMoving: isMoving)
        var movedToken: ClusterToken?
        if let move {
            movedToken = try await perform(move, location, isMoving: isMoving, lifetime: lifetime)
        } else if isNew {
            var roles = try ClusterCommandContext.roles(role)
            let question = "Share private images and modules between the nodes of this cluster?"
            if try roles.contains(.private) || sharing.choice(asking: question, default: false, json: json) {
                roles.insert(.private)
            }
            try create(location, roles: roles)
        }
        let outcome = try await starter?.run(say: say)
        let hasNewRoles = isNew ? false : try await changeSharing(location)

        let own = try ClusterMembership.read(location.folder.membership).certificate
        let seeds = start || replace ? self.seeds(location, outcome?.report) : []
        let token = try movedToken ?? invite(location.admission, seeds: seeds, lifetime: lifetime)
        if let tokenFile {
            try token.write(to: tokenFile)
            say("wrote the token to \(tokenFile)")
        }
        say(
            PrivateSharing.summary(
                isShared: own.roles.contains(.private), remedy: "repeat this command with --share-private"))
        let flags = (replace ? " --replace" : "") + (start ? " --start" : "")
        let command = tokenFile == nil ? "echo \(token.text) | sudo edgenode join -\(flags)" : nil
        let clients = outcome.map { ZoneClients($0) }
        guard json else {
            let lines = instructions(for: token, command: command, location) + (clients?.lines ?? [])
            return lines.forEach(Terminal.show)
        }
        try Terminal.show(
            snakeCaseJSON: Output(
                changed: isNew || hasNewRoles || outcome?.changed == true || tokenFile != nil,
                cluster: "\(own.cluster)", zone: own.zone.text, sharesPrivate: own.roles.contains(.private),
                expires: token.invitation.deadline.ISO8601Format(), token: command == nil ? nil : token.text,
                command: command, running: outcome.map { $0.report != nil }, clientCommand: clients?.command,
                goCommand: clients?.goCommand))
    }

    /// Returns a token for any number of nodes in the zone of this one.
    private func invite(_ enrollment: ClusterEnrollment, seeds: [ClusterSeed], lifetime: Double) throws
        -> ClusterToken
    {
        let own = try ClusterMembership.read(enrollment.folder.membership).certificate
        return try enrollment.invite(
            seeds: seeds, zone: own.zone, roles: own.roles.intersection(.private), valid: lifetime,
            isForMany: true)
    }

    /// - Parameter isMoving: false if the node has its cluster's root key, for example after an interrupted move.
    /// - Returns: the first token of the new cluster, if one was created.
    private func perform(
        _ move: ClusterMove, _ location: ClusterCommandContext, isMoving: Bool, lifetime: Double
    )
        async throws -> ClusterToken?
    {
        let seeds = self.seeds(location, nil)
        guard isMoving else {
            try location.folder.discardMove()
            say("this node has the root key of its cluster, so it stays in that cluster")
            try await move.finish(
                token: try invite(location.admission, seeds: seeds, lifetime: lifetime), say: say)
            return nil
        }
        var roles = move.previous.certificate.roles.subtracting(.untrustedInZone)
        roles.formUnion(try ClusterCommandContext.roles(role))
        if let isShared = sharing.sharePrivate {
            roles = isShared ? roles.union(.private) : roles.subtracting(.private)
        }
        let cluster = try move.prepareCluster(roles: roles)
        let token = try invite(location.admission.next, seeds: seeds, lifetime: lifetime)
        try await move.finish(token: token, say: say)
        announce(cluster, location)
        if !start, !DataDirectory(location.configuration.node.dataDirectory).isInUse {
            say("next: start the node")
        }
        return token
    }

    /// Fails before anything is changed.
    private func check(_ location: ClusterCommandContext, isMoving: Bool) throws {
        try location.checkUsesInvitations()
        if start, ClusterAddresses(location.configuration.cluster).own().isEmpty {
            throw CommandFailure(
                .unavailable, "this machine has no network address; connect it, or set cluster.advertise")
        }
        let own = location.folder.isJoined ? try ClusterMembership.read(location.folder.membership) : nil
        if let tokenFile, ProcessUser.asRoot({ access(tokenFile, F_OK) == 0 }) {
            let text = ClusterToken.text(inFile: tokenFile)
            let root = text.flatMap { try? ClusterToken(parsing: $0).root }
            guard text?.isEmpty == true || root != nil && (root == own?.root || replace && own != nil) else {
                throw CommandFailure(
                    .cannotCreate,
                    "\(tokenFile) exists, and has no token that this node's cluster created; to join with that token, "
                        + "just start the node, and to replace it, delete the file")
            }
        }
        guard let own = own?.certificate else { return }
        // This fails with the remedy if the root key is elsewhere, or has been rotated.
        if !isMoving { _ = try location.admission.invite(seeds: [], zone: own.zone, roles: [], valid: 1) }
        if let given = zone.given, given != own.zone.text {
            throw CommandFailure(
                .usage,
                "--zone: this node is already in the zone \(own.zone); for a token of another zone, use `edgenode cluster invite --zone`"
            )
        }
        guard try isMoving || own.roles.isSuperset(of: ClusterCommandContext.roles(role)) else {
            throw CommandFailure(
                .usage, "--role: this node is already a member; use `edgenode cluster grant`")
        }
    }

    /// Applies `--share-private` to the members of an existing zone. Returns whether one has changed.
    private func changeSharing(_ location: ClusterCommandContext) async throws -> Bool {
        guard let isShared = sharing.sharePrivate else { return false }
        var membership = try ClusterMembership.read(location.folder.membership)
        let own = membership.certificate
        guard DataDirectory(location.configuration.node.dataDirectory).isInUse else {
            if own.roles.contains(.private) == isShared { return false }
            // A computer that only creates token files has never run a node, and so knows no members.
            if access(location.folder.state, F_OK) != 0 {
                membership.certificate = try location.admission.renew(
                    own, roles: own.roles.symmetricDifference(.private))
                try membership.write(to: location.folder.membership)
                say("the change applies only to nodes that join with the new token")
                return true
            }
            throw CommandFailure(
                .unavailable,
                "changing what the members share needs a running node; start it and repeat this command")
        }
        let renewal = try await CertificateRenewal(location)
        let nodes = [renewal.report.node] + renewal.report.neighbors.map(\.node)
        let changed = try await renewal.change(nodes) { roles in
            // A member that was denied trust gets nothing new, and a head office node needs the role for its replicas.
            if isShared { return roles.contains(.untrustedInZone) ? roles : roles.union(.private) }
            return roles.contains(.rollout) ? roles : roles.subtracting(.private)
        }
        guard !changed.isEmpty else { return false }
        say("\(isShared ? "granted" : "withdrew") access to private content: \(abridged(changed, to: 20))")
        say(
            "a node that joins with an earlier token gets the earlier choice; repeat this command after it has joined"
        )
        return true
    }

    /// This node, and the neighbors through which a new node finds the cluster while this one is off.
    private func seeds(_ location: ClusterCommandContext, _ report: ClusterSummary?) -> [ClusterSeed] {
        let own = ClusterAddresses(location.configuration.cluster).forToken(report).map {
            ClusterSeed(address: $0, node: location.admission.key.id)
        }
        let others = (report?.neighbors ?? []).filter { $0.state == "alive" }.compactMap { peer in
            (try? NodeID(parsing: peer.node)).map { ClusterSeed(address: peer.address, node: $0) }
        }
        // A token drops its last seeds, so a node's further interfaces must not displace the neighbors.
        return Array(own.prefix(1)) + others.prefix(Self.neighborLimit) + own.dropFirst()
    }

    private func instructions(for token: ClusterToken, command: String?, _ location: ClusterCommandContext)
        -> [String]
    {
        let invitation = token.invitation
        let isTrusted = invitation.roles.contains(.trustedInZone)
        let grants = [
            "join the zone \(invitation.zone)", "fetch from its nodes",
            isTrusted ? "tell them what tags and versions mean during an outage" : nil,
            invitation.roles.contains(.private) ? "read all of their private content" : nil,
        ].compactMap(\.self)
        var lines = [""]
        if let command {
            let place =
                replace
                ? "On each other member of the zone, run:"
                : "On each other machine, install edgenode and run:"
            lines += [place, "  " + command]
        } else if replace {
            lines.append(
                "Copy the file to each other member of the zone, and run there: sudo edgenode join - --replace < FILE"
            )
        } else {
            lines.append(
                "Copy the file to each machine, for the node's user with mode 600. In their cluster.toml, set "
                    + "cluster.join_token_file and cluster.seeds, as at the top of cluster.example.toml.")
        }
        lines += [
            "Keep the token secret: until \(invitation.deadline.ISO8601Format()), it lets any machine "
                + "\(grants.dropLast().joined(separator: ", ")), and \(grants.last ?? "").",
            "For another token, repeat this command here. To revoke this one and its nodes: sudo edgenode cluster revoke \(invitation.serial)",
            "The nodes must reach each other on UDP and TCP port \(location.configuration.cluster.listen.port).",
        ]
        if !isTrusted {
            lines.append("The members do not trust each other yet; run: sudo edgenode cluster trust")
        }
        return lines
    }

    /// With `--json`, standard output has nothing else.
    private func say(_ line: String) {
        if json { Terminal.printError(line) } else { Terminal.show(line) }
    }
}
