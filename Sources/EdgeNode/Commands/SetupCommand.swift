import Access
import ArgumentParser
import Certificates
import FleetModel
import NodeCluster
import NodeConfig
import NodeEnvironment
import Support

extension SiteScope.Mode: ExpressibleByArgument {}

struct SetupCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "setup", abstract: "Set up a head office: a registry with TLS and tokens.",
        discussion: """
            Writes conf.d/setup.toml beside the configuration file: the node listens on all addresses and hosts a \
            registry and Go modules. One token lets CI push and roll out, and another is for administrators; both are \
            shown only once. Clients outside private networks need a login. Then runs `edgenode tls init`, and \
            starts the systemd service.

            EXAMPLE
              sudo edgenode setup --name edge.corp.example --site-scope rollouts
            """)

    @Option(help: "The name of the registry, which is the first part of its images' names.") var registry =
        "site"
    @Option(help: "The name of CI's token.") var user = "ci"
    @Option(help: ArgumentHelp("A DNS name of this machine. May be repeated.", valueName: "host")) var name:
        [String] = []
    @Option(
        help: ArgumentHelp(
            "Where to listen. The default is node.listen if it is set, else 0.0.0.0:4890.",
            valueName: "address"))
    var listen: String?
    @Option(
        help: ArgumentHelp(
            "Host the Go modules below this path. May be repeated. The default is the domain of the first --name.",
            valueName: "pattern"))
    var modules: [String] = []
    @Flag(help: "Host no Go modules.") var noModules = false
    @Option(
        help: ArgumentHelp(
            "The hosted content that each site may pull: only that of its own rollouts, or all. The default is all.",
            valueName: "scope"))
    var siteScope: SiteScope.Mode?
    @OptionGroup var names: AuthorityOptions
    @OptionGroup var options: ConfigurationOptions

    func validate() throws {
        if noModules, !modules.isEmpty {
            throw ValidationError("--modules and --no-modules exclude each other")
        }
    }

    func run() async throws {
        let (before, file) = try options.load()
        try before.checkEnrollment()
        let setup = try SetupFile(beside: file)
        let (path, secret, adminSecret) = (setup.path, AccessToken.newSecret(), AccessToken.newSecret())
        guard !setup.exists else {
            throw CommandFailure(
                .cannotCreate,
                "\(path) exists; edit it, or remove it to get a new token. See also edgenode tls show")
        }
        if before.tls == nil { try AuthorityOptions.checkIssuer(before) }
        let settings = settings(
            try ConfigurationFile.load(file).parsed, secret: secret, adminSecret: adminSecret)
        try setup.create(Array(settings.text.utf8))
        Terminal.show("wrote \(path)\ntoken        \(secret)\nadmin token  \(adminSecret)")
        if !settings.modules.isEmpty {
            Terminal.show(
                "Go modules   \(settings.modules.joined(separator: ", ")): hosted here, and never fetched from upstreams"
            )
        }
        let after = try options.load().configuration
        Terminal.show(
            after.access.settings.limitsSites
                ? "site scope   rollouts: each site's network can read public content and that site's own releases"
                : "site scope   all: every device on each site's network can read all images and Go modules hosted "
                    + "here; to limit that, set access.site_scope = \"rollouts\"")
        if after.tls == nil, after.tlsDirectory.hasCertificate, !after.tlsDirectory.isIssuer {
            try after.describeTLS().forEach(Terminal.show)
        } else if after.tls == nil {
            try await names.createAuthority(options)
        }
        let host = after.secureOrigin?.authority ?? "HOST:4890"
        Terminal.show(
            """
            In CI, then log in. Both commands ask for the first token:
              docker login -u \(user) \(host)
              edgenode login https://\(host) --token-stdin
              docker push \(host)/\(registry)/app:1
            Log in to the web pages with any user name and the admin token:
              https://\(host)/
            """)
        guard try SystemService.start(for: file) else {
            return Terminal.show("Now start the node, or restart it if it is running:\n  edgenode run")
        }
        Terminal.show("The node is running. To enroll a site:\n  sudo edgenode site add NAME")
    }

    private func settings(_ parsed: NodeConfiguration.Parsed, secret: String, adminSecret: String)
        -> SetupSettings
    {
        let current = parsed.configuration
        var settings = SetupSettings(
            registry: registry, deployer: AccessToken(secret: secret, name: user, role: .deployer),
            admin: AccessToken(secret: adminSecret, name: "setup-admin", role: .admin))
        settings.listen = listen ?? (parsed.isSet(["node", "listen"]) ? nil : "0.0.0.0:4890")
        settings.restrictsStatus = !parsed.isSet(["access", "status"])
        settings.restrictsAnonymous = !parsed.isSet(["access", "anonymous_networks"])
        settings.siteScope = siteScope
        if !name.isEmpty {
            settings.names = name + current.https.names.map(\.description).filter { !name.contains($0) }
        }
        if name.isEmpty, current.https.names.isEmpty {
            // The first name is also the registry's, which must not change with the machine's addresses.
            var listening = current
            if let text = settings.listen, let address = try? ListenAddress(parsing: text) {
                listening.node.listen = [address]
            }
            let host = listening.secureOrigin?.host ?? listening.ownHosts.first?.description
            settings.names = host.map { [$0] } ?? []
        }
        let hasOwnProxy = current.go.upstreams.entries.contains {
            $0.upstream.base.origin.host != "proxy.golang.org"
        }
        // Hosted modules would hide those that the node already gets from elsewhere.
        let hasSource =
            !current.go.private.isEmpty || !current.go.git.isEmpty || !current.go.hosts.isEmpty
            || !current.upstream.parents.isEmpty || current.upstream.netrcFile != nil
            || current.isClusterMember || hasOwnProxy
        settings.modules =
            !modules.isEmpty || noModules || hasSource
            ? modules : name.prefix(1).compactMap(SetupSettings.moduleDomain)
        return settings
    }
}
