import ArgumentParser
import Glibc
import Gossip
import NodeCluster
import NodeConfig
import NodeEnvironment
import NodeRuntime
import NodeTrust
import Support

struct ClusterCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "cluster",
        abstract: "Create a cluster and manage its members.",
        subcommands: [
            ClusterInitCommand.self, ClusterInviteCommand.self, ClusterRevokeCommand.self,
            ClusterTrustCommand.self, ClusterGrantCommand.self, ClusterWithdrawCommand.self,
            ClusterMembersCommand.self,
            ClusterRotateCommand.self, ClusterSecureClientsCommand.self, ClusterLeaveCommand.self,
        ])

}

/// The state that all cluster commands share.
package struct ClusterCommandContext {
    package let configuration: NodeConfiguration
    package let folder: ClusterDirectory
    package let admission: ClusterEnrollment

    package init(_ options: ConfigurationOptions) throws {
        configuration = try options.load().configuration
        try configuration.checkIsNoClientNode()
        try configuration.checkEnrollment()
        let data = DataDirectory(configuration.node.dataDirectory)
        if case .site = configuration.mode.cluster {
            throw CommandFailure(
                .configuration,
                "the head office manages this node's cluster with `edgenode site`; to leave the site, stop the node "
                    + "and remove \(SiteEnrollment.Files(dataDirectory: data.path).directory)")
        }
        try data.enter()
        folder = ClusterDirectory(data)
        admission = ClusterEnrollment(folder: folder, key: try data.loadOrCreateKey())
    }

    /// Fails if the cluster has no root key because the configuration lists its members.
    func checkUsesInvitations() throws(CommandFailure) {
        guard case .memberList = configuration.mode.cluster, access(folder.rootKey, F_OK) != 0 else { return }
        throw CommandFailure(
            .noInput,
            "this cluster has no root key; add or remove a [[cluster.member]] table on every member, and reload them"
        )
    }

    package static func roles(_ names: [String]) throws(CommandFailure) -> Roles {
        guard let roles = Roles(names: names) else {
            throw CommandFailure(
                .usage, "--role must be one of: \(Roles.knownNames.joined(separator: ", "))")
        }
        return roles
    }

    /// Returns the value of `--valid` in seconds.
    static func tokenLifetime(_ text: String) throws(CommandFailure) -> Double {
        let seconds = try DurationText.parse(text, option: "--valid") / .seconds(1)
        guard seconds > 0 else { throw CommandFailure(.usage, "--valid must be greater than 0 s") }
        guard seconds > ClusterEnrollment.certificateLife else { return seconds }
        Terminal.printError("--valid: limited to 730d, the lifetime of a membership")
        return ClusterEnrollment.certificateLife
    }

    static func zone(_ text: String) throws(CommandFailure) -> Zone {
        do throws(Zone.Malformed) { return try Zone(text) } catch {
            throw CommandFailure(.usage, "--zone: \(error)")
        }
    }
}

struct ClusterInviteCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "invite",
        abstract: "Create a join token for new nodes.",
        discussion: """
            A token admits one node; keep it secret until it has been used. It includes the seed addresses, \
            so the new node needs nothing else, and no member has to be online when it joins. The command \
            that revokes the token is printed to standard error. If this node is trusted in its zone, the new \
            node is trusted in its own, unless you pass --untrusted.

            With --reusable, the token admits any number of nodes and must stay secret until it expires \
            (--valid). Use this for machine images and DaemonSets, whose nodes join automatically \
            (cluster.join_token_file). Every member must run version 0.2.0 or later. Revoking the token \
            revokes all nodes that joined with it.

            With --client, the token is for tills, runners and laptops, and admits any number of them. They \
            become client nodes, which pull through the members and get none of the cluster's secrets. This \
            needs a running node, but not the root key.

            EXAMPLES
              edgenode cluster invite --zone oslo | ssh edge2 edgenode join -
              edgenode cluster invite --role private --role resolver --valid 1h
              edgenode cluster invite --reusable --valid 30d --zone oslo > join.token
              edgenode cluster invite --client | ssh till1 sudo edgenode join -
            """)

    @Option(name: .long, help: "The zone of the new node.") var zone = DefaultedName(
        default: Zone.standard.text)
    @Option(
        name: .long,
        help: "A cluster role for the new node: private, resolver, rollout or issuer. May be repeated.")
    var role: [String] = []
    @Option(name: .long, help: "How long the token is valid, such as 7d.") var valid = "7d"
    @Option(
        name: .long,
        help:
            "The host:port at which the new node reaches this node. Defaults to cluster.advertise, or with --client to node.listen."
    )
    var address: String?
    @Option(name: .long, help: "The number of tokens to create.") var count = 1
    @Flag(name: .long, help: "Allow any number of nodes to join with the same token.") var reusable =
        false
    @Flag(
        help:
            "Withhold the trust of the new node's zone, so that a second member must confirm its tags and lists."
    )
    var untrusted = false
    @Flag(help: "Create a token for client nodes.") var client = false
    @Flag(help: "With --client: print the token, its ID and its expiry as JSON.") var json = false
    @OptionGroup var options: ConfigurationOptions

    func run() async throws {
        if client {
            guard zone.given == nil, role.isEmpty, count == 1, !untrusted else {
                throw CommandFailure(
                    .usage,
                    "--zone, --role, --count and --untrusted are only for members; for client nodes in another zone, "
                        + "run this command on a member there")
            }
            return try await ClientInvitation(options: options, valid: valid, address: address, json: json)
                .run()
        }
        guard !json else { throw CommandFailure(.usage, "--json requires --client") }
        let location = try ClusterCommandContext(options)
        let seconds = try ClusterCommandContext.tokenLifetime(valid)
        guard count >= 1, count <= 1000 else {
            throw CommandFailure(.usage, "--count must be between 1 and 1000")
        }
        try location.checkUsesInvitations()
        // The node need not be running.
        let report = try? await PeersCommand.report(of: location.configuration)
        let own =
            try Self.seed(address).map { [$0] }
            ?? ClusterAddresses(location.configuration.cluster).forToken(report)
        guard !own.isEmpty else {
            throw CommandFailure(.usage, "cannot determine this machine's address; specify --address")
        }
        let seeds = own.map { ClusterSeed(address: $0, node: location.admission.key.id) }
        let roles = try ClusterCommandContext.roles(role).union(untrusted ? .untrustedInZone : [])
        guard !roles.isSuperset(of: [.untrustedInZone, .resolver]) else {
            throw CommandFailure(.usage, "--untrusted and --role resolver exclude each other")
        }
        if !roles.contains(.private) {
            Terminal.printError(
                "peers will not serve private content to nodes that join with this token; to allow that, invite with --role private"
            )
        }
        if zone.given == nil,
            let own = try? ClusterMembership.read(location.folder.membership).certificate.zone,
            own != .standard
        {
            Terminal.printError(
                "the token is for the zone \(zone.text); for this node's zone, invite with --zone \(own)")
        }
        for _ in 0..<count {
            let token = try location.admission.invite(
                seeds: seeds, zone: try ClusterCommandContext.zone(zone.text), roles: roles, valid: seconds,
                isForMany: reusable)
            Terminal.show(token.text)
            Terminal.printError("to revoke this token: edgenode cluster revoke \(token.invitation.serial)")
        }
    }

    /// Validates the seed address. It is a new node's only contact, so with an invalid one the node would
    /// never find the cluster.
    private static func seed(_ text: String?) throws(CommandFailure) -> String? {
        guard let text else { return nil }
        guard let address = try? ListenAddress(parsing: text), address.port > 0 else {
            throw CommandFailure(
                .usage,
                "--address: invalid address \"\(text)\"; expected host:port, such as edge1.example:4891 or [2001:db8::1]:4891"
            )
        }
        return "\(address)"
    }
}

struct ClusterRevokeCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "revoke",
        abstract: "Revoke a cluster member, a client node or a token.",
        discussion: """
            Requires the root key. The revocation list is signed and numbered, and spreads from node to \
            node while this node is running. Each node enforces the list as soon as it receives it. Revoking \
            a token also revokes the nodes that joined with it. A name or key prefix means a client node only \
            if no member has it.

            EXAMPLES
              edgenode cluster revoke edge2                a node by its name
              edgenode cluster revoke Mf3kq0sVb2Xa         or by its key as `edgenode peers` shows it
              edgenode cluster revoke edgenode-ed25519:...
              edgenode cluster revoke 0123456789abcdef0123456789abcdef
              edgenode cluster revoke edgenode-join-v1:...
              edgenode cluster revoke --stolen edge2
              edgenode cluster revoke --renew
            """)

    @Argument(
        help: ArgumentHelp(
            "A node's name, public key or key prefix, or an invitation's serial or token.",
            valueName: "node|serial|token"))
    var subject: String?
    @Flag(
        name: .long,
        help:
            "Re-sign the revocation list without changing it, so that it does not exceed cluster.revocation_max_age."
    )
    var renew = false
    @Flag(
        help:
            "Also end the client tokens and logins that the member has signed. Those client nodes must join again."
    )
    var stolen = false
    @OptionGroup var options: ConfigurationOptions

    func run() async throws {
        let location = try ClusterCommandContext(options)
        guard renew != (subject != nil) else {
            throw CommandFailure(
                .usage, "specify either a node or invitation to revoke, or --renew, but not both")
        }
        try location.checkUsesInvitations()
        let running = try location.configuration.nodeIfRunning()
        var (serial, node): (InvitationSerial?, NodeID?)
        if let subject {
            let known = { try await Self.known(as: subject, to: running) }
            switch try await RevocationSubject(subject, location.admission, known: known) {
            case .node(let found): node = found
            case .invitation(let found): serial = found
            }
        }
        guard !stolen || !renew else { throw CommandFailure(.usage, "--stolen needs a member or its token") }
        let signer =
            stolen ? node.map(ClientSigner.revocationID) ?? serial.map(ClientSigner.revocationID) : nil
        try await location.revoke(serials: [serial, signer].compactMap(\.self), node: node)
        if stolen, try location.folder.acceptsLegacyClients() {
            Terminal.printError(
                "note: the stolen machine can still create client tokens with the cluster's secret, until you run: "
                    + "sudo edgenode cluster secure-clients")
        }
    }

    /// Returns the nodes that the running node has discovered or rejected. If none of them matches, returns the client
    /// nodes that do. A client node chooses its own name, so it must not make that of a member ambiguous.
    private static func known(as text: String, to running: NodeClient?) async throws -> [RevocationSubject
        .Known]
    {
        guard let running, let report = try await running.cluster() else {
            throw CommandFailure(
                .unavailable,
                "looking up a name or key prefix requires a running node; start the node, or specify the full key"
            )
        }
        let members = report.members + (report.refused ?? []).map { .init(node: $0.node) }
        guard !text.isEmpty, !members.contains(where: { $0.matches(text) }) else { return members }
        let found = try await running.call(AdminProtocol.findClientNodes, .init(pattern: text))
        return found.map { .init(node: $0.key, name: $0.name) }
    }
}

struct ClusterMembersCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "members", abstract: "List cluster members as seen by the running node.")

    @OptionGroup var options: ConfigurationOptions

    func run() async throws { try await PeersCommand.show(options, json: false) }
}

extension ClusterCommandContext {
    /// Saves a new revocation list, and hands it to the running node.
    package func revoke(serials: [InvitationSerial], node: NodeID?) async throws {
        let running = try configuration.nodeIfRunning()
        let list = try admission.revoke(serials: serials, node: node)
        Terminal.show(
            "saved revocation list version \(list.number): \(pluralize(list.serials.count, "invitation")), \(pluralize(list.keys.count, "key"))"
        )
        let isApplied: Bool
        do {
            isApplied = try await running?.call(AdminProtocol.applyRevocations, .init()) ?? false
        } catch is NodeClient.Unreachable {
            isApplied = false
        }
        Terminal.show(
            isApplied
                ? "the running node is sending the revocation list to its peers"
                : "this node will send the revocation list to its peers when it starts")
    }
}
