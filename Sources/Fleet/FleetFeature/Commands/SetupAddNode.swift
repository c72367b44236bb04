import AutoTLS
import Certificates
import FleetHeadOffice
import Glibc
import Gossip
import HeadOfficeSetup
import NodeCluster
import NodeCommands
import NodeConfig
import NodeEnvironment
import NodeTrust
import Support
import Upstream

/// `edgenode setup --add-node`: prepares this head office node for replication, and creates the new node's token.
struct SetupAddNode {
    private struct Output: Encodable {
        let changed: Bool
        let node: String
        let joined: Bool
        let token: String
        let id: String
        let expires: String
        let command: String
    }

    let host: HostName
    let lifetime: Duration
    let names: AuthorityOptions
    let options: ConfigurationOptions
    let json: Bool

    func run() async throws {
        let (before, file) = try options.load()
        let setup = try SetupFile(beside: file)
        guard var document = try setup.document() else {
            throw CommandFailure(.noInput, "this node is not a head office; first run: sudo edgenode setup")
        }
        let cluster = try ClusterCommandContext(options)
        try check(before, cluster)
        let data = DataDirectory(before.node.dataDirectory)
        let wasRunning = data.isInUse
        try replicate(in: &document, before)
        var changed = try setup.update(to: document)
        if try extendAuthority(before) { changed = true }
        let revoked = try cluster.folder.revokedKeys()
        let (invitation, secret) = try NodeInvitations.change(in: data) {
            $0.invite(
                "\(host)", settingsFile: setup.absolutePath, revoked: revoked, now: time(nil),
                lifetime: Int(lifetime.components.seconds))
        }
        if !cluster.folder.isJoined {
            _ = try cluster.admission.makeCluster(zone: try Zone("office"), roles: NodeAdmission.roles)
            changed = true
        }
        let after = try options.load().configuration
        let activation = try await SetupActivation.ofMember(after, file: file, wasRunning: wasRunning)
        if try await grantRoles(cluster) { changed = true }
        warn(about: after, file: file)
        guard let origin = after.secureOrigin else {
            throw CommandFailure(.noInput, "this node has no TLS certificate; run: sudo edgenode tls init")
        }
        let fingerprint = after.tls == nil ? after.tlsDirectory.authority?.fingerprint : nil
        let token = NodeToken(SiteToken(url: "\(origin)", fingerprint: fingerprint, secret: secret))
        let hasJoined = invitation.node != nil
        // A token for the node that has joined grants nothing new, so a repeated playbook converges.
        let output = Output(
            changed: changed || !hasJoined || activation.changed, node: "\(host)", joined: hasJoined,
            token: token.text, id: SiteListing.Token.id(hash: SiteToken.hash(of: secret)),
            expires: isoTime(invitation.expires), command: "echo \(token.text) | sudo edgenode join -")
        if !activation.isCurrent {
            Terminal.printError("note: start or restart this node first: edgenode run")
        }
        guard !json else { return try Terminal.show(snakeCaseJSON: output) }
        if let key = invitation.node {
            return Terminal.show(
                """
                \(host) has joined already. To replace that machine, first run: sudo edgenode cluster revoke \(key)
                If its join was interrupted, run this there. No other machine can use the token.
                  \(output.command)
                """)
        }
        Terminal.show(
            """
            Install edgenode on \(host), and run there:
              \(output.command)
            The token is valid for one machine until \(output.expires). Keep it secret: it gives the keys of the head office.
            It is shown only once, and replaces any earlier one for \(host). To revoke it: sudo edgenode site revoke \(output.id)
            The nodes must reach each other on TCP and UDP port \(after.cluster.listen.port).
            """)
    }

    /// Fails before anything is changed.
    private func check(_ configuration: NodeConfiguration, _ cluster: ClusterCommandContext) throws {
        if case .kubernetes = configuration.mode.cluster {
            throw CommandFailure(
                .configuration,
                "the pods of a head office get their keys from a Secret, not with a token; set the chart's headOffice.replicas"
            )
        }
        guard case .invitation = configuration.mode.cluster else {
            throw CommandFailure(
                .configuration,
                "the configuration defines this node's cluster; add the node there, with the cluster roles private and rollout"
            )
        }
        guard configuration.https.names.first != host || HostName.loopback.contains(host) else {
            throw CommandFailure(
                .usage, "--add-node: \(host) is this node's name; give that of the new machine")
        }
        guard configuration.tls != nil || configuration.tlsDirectory.isIssuer else {
            throw CommandFailure(
                .noInput,
                "this node does not have the CA's key; run the command on the head office's first node")
        }
        guard cluster.folder.isJoined else { return }
        // This fails with the remedy if the root key is elsewhere, or has been rotated.
        _ = try cluster.admission.invite(seeds: [], zone: .standard, roles: [], valid: 1)
    }

    private func replicate(in document: inout EditableTOML, _ configuration: NodeConfiguration) throws {
        for table in document.tables("registry.hosted") + document.tables("go.hosted") {
            let key = document.value("copies", in: table) == nil ? "replicas" : "copies"
            if document.value(key, in: table) ?? .integer(1) == .integer(1) {
                try document.set(key, to: .integer(2), in: table)
            }
        }
        // By default, the registry has the name of the node, which would differ between the two.
        if configuration.registry.hosts.isEmpty, !configuration.registryHosts.isEmpty {
            try document.set("hosts", to: .strings(configuration.registryHosts), in: .init("registry"))
        }
    }

    /// Returns whether the CA had to be reissued to permit the new name.
    private func extendAuthority(_ configuration: NodeConfiguration) throws -> Bool {
        guard configuration.tls == nil else { return false }
        let current = try Issuer(configuration.tlsDirectory)
        guard !current.authority.permits(host) || names.adds(to: current) else { return false }
        let issuer = try Issuer(
            creating: configuration.tlsDirectory, permitting: names.permit.compactMap { NameConstraint($0) },
            hosts: [host], shared: names.shared.compactMap { HostName($0) })
        try issuer.renew(for: configuration.ownHosts)
        if issuer.authority.certificate.der != current.authority.certificate.der {
            Terminal.printError(
                "note: the CA now permits \(host). Enrolled sites and their clients need no step. In CI, run the "
                    + "command of `edgenode tls show` again now, because the new node needs the reissued CA.")
        }
        return true
    }

    /// Returns whether this node lacked a role, as it can in a cluster that was created by hand.
    private func grantRoles(_ cluster: ClusterCommandContext) async throws -> Bool {
        let running = try? await cluster.configuration.nodeIfRunning()?.cluster()
        let roles =
            try running?.roles ?? ClusterMembership.read(cluster.folder.membership).certificate.roles.names
        let missing = NodeAdmission.roles.names.filter { !roles.contains($0) }
        guard !missing.isEmpty else { return false }
        _ = try await RoleChange("\(cluster.admission.key.id)", missing, options).perform { $0.union($1) }
        return true
    }

    private func warn(about configuration: NodeConfiguration, file: String?) {
        let replicas = configuration.registry.hosted.map(\.replicas) + configuration.go.hosted.map(\.replicas)
        if replicas.contains(1) {
            Terminal.printError("warning: set replicas = 2 in the hosted tables outside conf.d/setup.toml")
        }
        if let others = file.map({ SetupFile.otherFiles(beside: $0) }), !others.isEmpty {
            Terminal.printError(
                "note: the new node gets only conf.d/setup.toml; give it the settings that it needs from "
                    + others.joined(separator: ", "))
        }
    }
}
