import Access
import ArgumentParser
import AutoTLS
import Certificates
import NodeCommands
import NodeConfig
import NodeEnvironment
import Support
import Upstream

struct SetupCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "setup", abstract: "Set up a head office: a registry with TLS and tokens.",
        discussion: """
            Writes conf.d/setup.toml beside the configuration file: the node listens on all addresses and hosts a \
            registry and Go modules. One token lets CI push and roll out, and another is for administrators; both are \
            shown only once. Clients outside private networks need a login. Then runs `edgenode tls init`, and \
            starts the systemd service.

            With --converge, the command can be repeated. It applies the options that you give, and keeps the tokens, \
            the CA and your edits.

            With --add-node, it prints the command that makes another machine a replica of this head office. \
            Each run replaces the host's unused token. `edgenode site list` shows the token, and \
            `edgenode site revoke` revokes it.

            EXAMPLES
              sudo edgenode setup --name edge.corp.example --site-scope rollouts
              sudo edgenode setup --name edge.corp.example --port 443 --converge --json
              sudo edgenode setup --add-node hq2.corp.example
            """)

    private struct Output: Encodable {
        let changed: Bool
        /// False if the node must still be started or restarted by hand.
        let running: Bool
        let url: String?
        let registryHost: String?
        let pin: String?
        let clientCommand: String?
        let token: String?
        let adminToken: String?
    }

    @OptionGroup var wanted: SetupOptions
    @Flag(help: "If the head office is set up already, change it to match the options instead of failing.")
    var converge = false
    @Option(
        help: ArgumentHelp(
            "Create the token for a further head office node with this DNS name.", valueName: "host"))
    var addNode: String?
    @Option(
        help: ArgumentHelp(
            "How long the token of --add-node is valid. The default is 1h.", valueName: "duration"))
    var valid: String?
    @Flag(help: "Print JSON.") var json = false
    @OptionGroup var names: AuthorityOptions
    @OptionGroup var options: ConfigurationOptions

    func validate() throws {
        if addNode == nil, valid != nil { throw ValidationError("--valid needs --add-node") }
        if addNode != nil, !wanted.isEmpty {
            throw ValidationError(
                "--add-node changes no other settings; set up this node with a separate command")
        }
    }

    func run() async throws {
        if let addNode { return try await add(node: addNode) }
        let (before, file) = try options.load()
        try before.checkIsNoClientNode()
        try before.checkEnrollment()
        let setup = try SetupFile(beside: file)
        let isNew = !setup.exists
        guard isNew || converge else {
            throw CommandFailure(
                .cannotCreate,
                "\(setup.path) exists; add --converge to apply the options to it and keep the tokens. See also edgenode tls show"
            )
        }
        if before.tls == nil { try AuthorityOptions.checkIssuer(before) }
        var tokens = try SetupTokens(wanted)
        var changed = try write(setup, over: try ConfigurationFile.load(file).parsed, tokens: &tokens)
        if changed { show("wrote \(setup.path)") }
        if let secret = tokens.generated[.deployer] { show("token        \(secret)") }
        if let secret = tokens.generated[.admin] { show("admin token  \(secret)") }
        if !json { try setup.setUnshownTokens([]) }

        let after = try options.load().configuration
        try DataDirectory(after.node.dataDirectory).enter()
        if needsAuthority(after) {
            let previous = after.servedCertificate?.der
            let authority = after.tlsDirectory.authority?.der
            try await names.createAuthority(options, describes: false, show: show)
            changed =
                changed || after.servedCertificate?.der != previous
                || after.tlsDirectory.authority?.der != authority
        }
        let activation = try await SetupActivation(after, file: file, restarts: isNew && !converge)
        changed = changed || activation.changed
        guard json else { return try describe(after, isRunning: activation.isCurrent, changed: changed) }
        let clients = after.clientAccess
        try Terminal.show(
            snakeCaseJSON: Output(
                changed: changed, running: activation.isCurrent, url: clients?.url,
                registryHost: after.registryHosts.first, pin: clients?.pin,
                clientCommand: clients?.clientCommand, token: tokens.generated[.deployer],
                adminToken: tokens.generated[.admin]))
        try setup.setUnshownTokens([])
    }

    private func add(node name: String) async throws {
        guard let host = HostName(name) else {
            throw CommandFailure(
                .usage, "--add-node: \(name) is not a host name or IP address; omit the scheme and the port")
        }
        let lifetime = try DurationText.parse(valid ?? "1h", option: "--valid")
        guard (Duration.seconds(1) ... .seconds(30 * 86_400)).contains(lifetime) else {
            throw CommandFailure(.usage, "--valid must be between 1s and 30d")
        }
        try await SetupAddNode(host: host, lifetime: lifetime, names: names, options: options, json: json)
            .run()
    }

    private func show(_ line: String) { if !json { Terminal.show(line) } }

    /// Returns whether the file has changed.
    private func write(_ setup: SetupFile, over parsed: NodeConfiguration.Parsed, tokens: inout SetupTokens)
        throws -> Bool
    {
        guard let document = try setup.document() else {
            let text = wanted.settings(over: parsed, tokens: &tokens).text
            try setup.setUnshownTokens(tokens.generatedHashes)
            try setup.create(Array(text.utf8))
            return true
        }
        var edit = SetupEdit(options: wanted, parsed: parsed, document: document, tokens: tokens)
        try edit.apply(replacing: setup.unshownTokens)
        tokens = edit.tokens
        try setup.setUnshownTokens(setup.unshownTokens + tokens.generatedHashes)
        return try setup.update(to: edit.document)
    }

    /// Whether the built-in CA must be created, or lacks a name.
    private func needsAuthority(_ configuration: NodeConfiguration) -> Bool {
        guard configuration.tls == nil else { return false }
        let directory = configuration.tlsDirectory
        guard directory.hasCertificate else { return true }
        guard directory.isIssuer else { return false }
        guard let issuer = try? Issuer(directory) else { return true }
        return !configuration.uncertified(configuration.https.names).isEmpty || names.adds(to: issuer)
    }

    private func describe(_ configuration: NodeConfiguration, isRunning: Bool, changed: Bool) throws {
        let modules = configuration.go.hosted.flatMap(\.modules.patterns).map(\.text)
        if !modules.isEmpty {
            show(
                "Go modules   \(modules.joined(separator: ", ")): hosted here, and never fetched from upstreams"
            )
        }
        show(
            configuration.access.settings.limitsSites
                ? "site scope   rollouts: each site's network can read public content and that site's own releases"
                : "site scope   all: every device on each site's network can read all images and Go modules hosted "
                    + "here; to limit that, set access.site_scope = \"rollouts\"")
        if configuration.tls == nil { try configuration.describeTLS().forEach(show) }
        let host = configuration.secureOrigin?.authority ?? "HOST:4890"
        let registry = wanted.registry.given ?? configuration.registry.hosted.last?.host.text ?? "site"
        show(
            """
            In CI, then log in. Both commands ask for the first token:
              docker login -u \(wanted.user.text) \(host)
              edgenode login https://\(host) --token-stdin
              docker push \(host)/\(registry)/app:1
            Log in to the web pages with any user name and the admin token:
              https://\(host)/
            """)
        if !changed { show("Nothing has changed.") }
        show(
            isRunning
                ? "The node is running. To enroll a site:\n  sudo edgenode site add NAME"
                : "Now start the node, or restart it if it is running:\n  edgenode run")
    }
}
