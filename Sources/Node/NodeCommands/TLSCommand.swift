import ArgumentParser
import AutoTLS
import Certificates
import Glibc
import Gossip
import HTTPFront
import NodeCluster
import NodeConfig
import NodeEnvironment
import NodeRuntime
import Support
import Upstream

struct TLSCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "tls", abstract: "Serve HTTPS with certificates from the built-in CA.",
        subcommands: [
            Init.self, Show.self, Trust.self, TLSGrantsCommand.self, TLSGrantCommand.self,
            TLSWithdrawCommand.self,
        ])

    struct Init: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "init", abstract: "Create a CA, and certificates for this node and its cluster.",
            discussion: """
                Running nodes serve HTTPS within seconds, beside HTTP and on the same port. The CA can certify only \
                private addresses, private domains such as .internal, the current names of the nodes, and the names that \
                you add. Run the command again to add names; clients must then install the CA again. In a cluster, it \
                lists the names that the members request, and the command that grants them.

                EXAMPLE
                  sudo edgenode tls init --permit corp.example --shared registry.corp.example
                """)

        @OptionGroup var names: AuthorityOptions
        @OptionGroup var options: ConfigurationOptions

        func run() async throws { try await names.createAuthority(options) }
    }

    struct Show: ParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "show",
            abstract: "Show the certificate, and the commands that make clients and sites trust it.")

        @Flag(help: "Print the URL, the pin and the clients' command as JSON.") var json = false
        @Flag(help: "Print only the CA's certificate, as PEM.") var ca = false
        @OptionGroup var options: ConfigurationOptions

        func run() throws {
            let configuration = try options.load().configuration
            try DataDirectory(configuration.node.dataDirectory).enter()
            if ca {
                guard configuration.tls == nil, let authority = configuration.tlsDirectory.authority else {
                    throw CommandFailure(
                        .noInput, "this node does not use the built-in CA; see edgenode tls init")
                }
                return Terminal.show(authority.pem.trimmed(of: \.isWhitespace))
            }
            if json, let access = configuration.clientAccess {
                return try Terminal.show(snakeCaseJSON: access)
            }
            try configuration.describeTLS().forEach(Terminal.show)
        }
    }

    struct Trust: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "trust", abstract: "Trust the built-in CA of a parent.",
            discussion: "`edgenode tls show` on the parent prints this command with its fingerprint.")

        @Argument(help: "The parent's https URL.") var url: String
        @Option(help: ArgumentHelp("The fingerprint of the CA's certificate.", valueName: "sha256:hex"))
        var fingerprint: String
        @OptionGroup var options: ConfigurationOptions

        func run() async throws {
            guard let origin = try? UpstreamURL(parsing: url).origin, origin.scheme == .https else {
                throw CommandFailure(.usage, "specify the parent's URL, such as https://office.internal:4890")
            }
            let configuration = try options.load().configuration
            try DataDirectory(configuration.node.dataDirectory).enter()
            let served: ServedCertificate
            do {
                served = try await ServedCertificate(
                    of: origin.host, port: origin.port, timeout: .seconds(30))
            } catch {
                throw CommandFailure(
                    .unavailable, "no TLS connection to \(origin): \(error); run edgenode tls init there")
            }
            let wanted = fingerprint.lowercased().replacing("sha256", with: "").filter(\.isHexDigit)
            guard let der = served.issuers.first(where: { "\(Digest(of: $0))" == "sha256:\(wanted)" }) else {
                throw CommandFailure(
                    .badData,
                    "\(origin) presents no CA with this fingerprint; compare it with `edgenode tls show` there"
                )
            }
            guard try HostName(origin.host).map(Certificate(der: served.der).covers) == true else {
                throw CommandFailure(
                    .badData,
                    "the certificate of \(origin) is not valid for that name; see `edgenode tls show` there")
            }
            try configuration.tlsDirectory.trust(try Certificate(der: der))
            Terminal.show(
                "this node now trusts the CA of \(origin); set upstream.parent to that URL and run: edgenode reload"
            )
        }
    }
}

/// The names that the built-in CA certifies.
package struct AuthorityOptions: ParsableArguments {
    @Option(
        help: ArgumentHelp(
            "A domain or network for which nodes may get certificates. May be repeated.",
            valueName: "domain|network"))
    package var permit: [String] = []
    @Option(
        help: ArgumentHelp(
            "A name or address for every node's certificate, such as a load balancer's. May be repeated.",
            valueName: "host"))
    package var shared: [String] = []

    package init() {}

    package func validate() throws {
        if let text = permit.first(where: { NameConstraint($0) == nil }) {
            throw ValidationError(
                "--permit: \(text) is not a domain or network, such as corp.example or 203.0.113.0/24")
        }
        if let text = shared.first(where: { HostName($0) == nil }) {
            throw ValidationError(
                "--shared: \(text) is not a host name or IP address; omit the scheme and the port")
        }
    }

    /// Whether the options have a name that the CA lacks.
    package func adds(to issuer: Issuer) -> Bool {
        !Set(permit.compactMap { NameConstraint($0) }).isSubset(of: issuer.constraints)
            || !Set(shared.compactMap { HostName($0) }).isSubset(of: issuer.shared)
    }

    /// Fails on a member that could not issue certificates for the others, so that a cluster has only one CA.
    package static func checkIssuer(_ configuration: NodeConfiguration) throws {
        let data = DataDirectory(configuration.node.dataDirectory)
        let files = ClusterDirectory(data)
        guard let own = try? ClusterMembership.read(files.membership).certificate,
            !own.roles.contains(.issuer),
            access(files.rootKey, F_OK) != 0, !configuration.tlsDirectory.hasCertificate
        else { return }
        throw CommandFailure(
            .noInput,
            "nothing was changed, because this member does not have the root key. On the node that has it, run "
                + "edgenode tls init, or run: edgenode cluster grant \(own.node) issuer"
                + files.lostRootKeyAdvice)
    }

    /// - Parameter describes: whether the output includes that of `edgenode tls show`.
    package func createAuthority(
        _ options: ConfigurationOptions, describes: Bool = true, show: (String) -> Void = Terminal.show
    ) async throws {
        let configuration = try options.load().configuration
        guard configuration.tls == nil else {
            throw CommandFailure(
                .configuration,
                "this node has its own certificate; remove tls.certificate_file to use the built-in CA")
        }
        try configuration.checkEnrollment()
        if configuration.mode.isEnrolled {
            try await extendSiteAuthority(configuration)
            if describes { try configuration.describeTLS().forEach(show) }
            return
        }
        let (data, directory) = (DataDirectory(configuration.node.dataDirectory), configuration.tlsDirectory)
        try data.enter()
        try Self.checkIssuer(configuration)
        let running = try configuration.nodeIfRunning()
        let members = (try? await running?.cluster())?.peers ?? []
        let memberHosts = members.flatMap { [$0.name, try? ListenAddress(parsing: $0.address).host] }
            .compactMap { $0.flatMap(HostName.init) }
        let (earlier, hosts) = (directory.authority, configuration.ownHosts)
        let issuer = try Issuer(
            creating: directory, permitting: permit.compactMap(NameConstraint.init),
            hosts: hosts + memberHosts,
            shared: shared.compactMap(HostName.init))
        try issuer.renew(for: hosts)
        if describes { try configuration.describeTLS().forEach(show) }
        if let earlier, earlier.der != issuer.authority.certificate.der {
            Terminal.printError(
                "warning: the CA permits more names now; run the commands of `edgenode tls show` again on all clients and sites, except for sites that joined with a token"
            )
        }
        guard configuration.isClusterMember else { return }
        let node = "\(try data.loadOrCreateKey().id)"
        do {
            _ = try await RoleChange(node, ["issuer"], options).perform { $0.union($1) }
        } catch {
            throw CommandFailure(
                .incomplete,
                "the other members get no certificates yet: \(error)\nthis node needs the cluster role issuer; "
                    + configuration.mode.cluster.remedy(granting: "issuer", to: node)
            )
        }
        let alive = members.filter { $0.state == "alive" }.map(\.node)
        try await Self.showRequests(of: alive, in: directory, show: show)
    }

    private func extendSiteAuthority(_ configuration: NodeConfiguration) async throws {
        guard permit.isEmpty, shared.isEmpty else {
            throw CommandFailure(
                .usage,
                "the head office sets the names of this site's certificates with: edgenode site set --certificate-name"
            )
        }
        try DataDirectory(configuration.node.dataDirectory).enter()
        let previous = configuration.tlsDirectory.authority
        try await Features.headOffice().extendSiteAuthority(of: configuration)
        configuration.warnIfAuthorityDiffers(from: previous)
    }

    /// Waits briefly for the requests of the members that are up, so that one command can grant them all.
    private static func showRequests(of nodes: [String], in directory: TLSDirectory, show: (String) -> Void)
        async throws
    {
        show(
            "\nMembers get certificates only for the names that you grant. `edgenode tls grants` lists them:")
        try await PeriodicTask.poll(every: .milliseconds(250), within: .seconds(10)) {
            try Set(nodes).isSubset(of: directory.readGrants().members.keys)
        }
        TLSGrantsCommand.lines(try directory.readGrants()).forEach(show)
    }
}
