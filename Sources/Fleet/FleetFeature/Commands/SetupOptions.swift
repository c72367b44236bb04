import Access
import ArgumentParser
import NodeCluster
import NodeCommands
import NodeConfig
import NodeEnvironment
import NodeTrust
import Support

extension SiteScope.Mode: ExpressibleByArgument {}

/// The options of `edgenode setup` that become settings in conf.d/setup.toml.
struct SetupOptions: ParsableArguments {
    @Option(help: "The name of the registry, which is the first part of its images' names.")
    var registry = DefaultedName(default: "site")
    @Option(help: "The name of CI's token.") var user = DefaultedName(default: "ci")
    @Option(help: ArgumentHelp("A DNS name of this machine. May be repeated.", valueName: "host")) var name:
        [String] = []
    @Option(help: "The port to listen on, such as 443. The default is 4890.") var port: Int?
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
    @Option(help: ArgumentHelp("Read CI's token from this file instead of generating it.", valueName: "file"))
    var tokenFile: String?
    @Option(help: ArgumentHelp("Read the admin token from this file.", valueName: "file"))
    var adminTokenFile: String?

    var isEmpty: Bool {
        [registry.given, user.given, listen, tokenFile, adminTokenFile].allSatisfy { $0 == nil }
            && port == nil
            && siteScope == nil && name.isEmpty && modules.isEmpty && !noModules
    }

    func validate() throws {
        if noModules, !modules.isEmpty {
            throw ValidationError("--modules and --no-modules exclude each other")
        }
        guard let port else { return }
        guard listen == nil else { throw ValidationError("--port and --listen exclude each other") }
        guard (1...65_535).contains(port) else { throw ValidationError("--port must be between 1 and 65535") }
    }

    /// Returns the address that `--listen` or `--port` asks for.
    func address(over parsed: NodeConfiguration.Parsed) -> String? {
        guard let port else { return listen }
        let host = parsed.isSet(["node", "listen"]) ? parsed.configuration.node.listen.first?.host : nil
        return "\(ListenAddress(trusted: host ?? "0.0.0.0", port: port))"
    }

    /// Returns the contents of a new file.
    func settings(over parsed: NodeConfiguration.Parsed, tokens: inout SetupTokens) -> SetupSettings {
        let current = parsed.configuration
        var settings = SetupSettings(
            registry: registry.text, deployer: tokens.token(named: user.text, role: .deployer),
            admin: tokens.token(named: SetupTokens.adminName, role: .admin))
        settings.listen = address(over: parsed) ?? (parsed.isSet(["node", "listen"]) ? nil : "0.0.0.0:4890")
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
