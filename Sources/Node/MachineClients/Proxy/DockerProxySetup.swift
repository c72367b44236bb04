import AutoTLS
import Certificates
import ClientProxy
import OCI
import Support
import Upstream

/// Gives a dockerd that mirrors only Docker Hub the machine's proxy, and makes it trust the machine's CA.
struct DockerProxySetup {
    static let dropIn = "/etc/systemd/system/docker.service.d/zz-edgenode-clients.conf"
    static let environmentFile = ProxySettings.directory + "/docker.env"
    private static let authorityDirectory = ProxySettings.directory + "/ca"
    private static let authorityName = "edgenode.crt"
    /// The system's CAs on Debian and on RHEL.
    private static let systemAuthorities = [
        "/etc/ssl/certs/ca-certificates.crt", "/etc/pki/tls/certs/ca-bundle.crt",
    ]

    private let machine: Machine
    private let docker: DockerDaemon
    private let environment: DockerEnvironment
    /// The registries that docker pulls from the node through the proxy.
    private(set) var tunnels: [RegistryHost] = []
    private(set) var secrets: ProxySecrets

    /// Blocks.
    init(_ docker: DockerDaemon, on machine: Machine) throws(SettingsError) {
        // The file may name dockerd's own proxy and its insecure registries.
        guard docker.settings != nil else {
            throw SettingsError(DockerDaemon.settingsPath, "is not a JSON object")
        }
        self.machine = machine
        self.docker = docker
        let variables = try ServiceEnvironment.read(
            of: "docker.service", on: machine, ignoring: Self.environmentFile)
        environment = DockerEnvironment(variables: variables, settings: docker.settings)
        // A running dockerd may still use the port although the plan gives it no proxy.
        secrets = ProxySecrets(
            tunnelSecret: "", earlierProxy: environment.httpsProxy, earlierNoProxy: environment.noProxy)
    }

    /// The networks among dockerd's insecure registries. The loopback network is always one of them.
    var insecureNetworks: [String] {
        insecureRegistries.filter { $0.contains("/") && $0 != "127.0.0.0/8" && $0 != "::1/128" }
    }

    private var insecureRegistries: [String] {
        let options = zip(docker.options, docker.options.dropFirst()).filter { $0.0 == "--insecure-registry" }
        return Set(docker.insecureRegistries + options.map(\.1)).sorted()
    }

    /// Why dockerd cannot get the proxy, and what the user can do.
    private var obstacle: String? {
        if docker.has(option: "--https-proxy") || docker.has(option: "--no-proxy") {
            return
                "dockerd has the option --https-proxy or --no-proxy; move it to \(DockerDaemon.settingsPath)"
        }
        if !environment.isSupported { return "dockerd's own HTTPS proxy has no http:// URL; give it one" }
        if (try? machine.run(["systemctl", "cat", "docker.service"])) == nil {
            return "dockerd is not started by docker.service; start it with that unit"
        }
        return nil
    }

    mutating func add(to plan: inout ClientPlan) throws(SettingsError) {
        guard !docker.usesHostsFiles else { return }
        if let obstacle {
            plan.refuse(.docker, "it pulls only Docker Hub's images from the node, because \(obstacle)")
            plan.needsDockerRestart = docker.info?.httpsProxy == ProxySettings.dockerProxyURL
            return
        }
        let noProxy = environment.newNoProxy(insecureRegistries: insecureRegistries)
        tunnels = try chooseTunnels(noProxy: noProxy, plan: &plan)
        let nodeSettings = try addNodeSettings(to: &plan)
        secrets.tunnelSecret = nodeSettings.secret
        addAuthority(nodeSettings.authority, to: &plan)
        addVariables(noProxy: noProxy, to: &plan)
        plan.needsDockerRestart = docker.isRunning && !isUsedByDaemon
    }

    /// Whether the running dockerd sends the tunneled registries to the proxy's port, as it also does after the client script.
    private var isUsedByDaemon: Bool {
        guard let info = docker.info else { return machine.records.files[Self.dropIn] != nil }
        return info.httpsProxy == ProxySettings.dockerProxyURL
            && !tunnels.contains { Self.matches(info.noProxy ?? "", $0) }
    }

    private static func matches(_ noProxy: String, _ registry: RegistryHost) -> Bool {
        UpstreamOrigin(authority: registry.text).map(ProxyExceptions([noProxy]).contains) == true
    }

    private func chooseTunnels(noProxy: String, plan: inout ClientPlan) throws(SettingsError)
        -> [RegistryHost]
    {
        var chosen: [RegistryHost] = []
        var skipped: [(registry: RegistryHost, reason: String)] = []
        for registry in machine.facts.registries where registry != .dockerHub {
            if insecureRegistries.contains(registry.text) {
                skipped.append((registry, "it is among dockerd's insecure registries"))
            } else if try !machine.files(in: "\(MachineClient.dockerHosts)/\(registry)", suffix: ".cert")
                .isEmpty
            {
                skipped.append((registry, "docker has a client certificate for it"))
            } else if Self.matches(noProxy, registry) {
                skipped.append((registry, "dockerd's NO_PROXY matches it"))
            } else {
                chosen.append(registry)
            }
        }
        plan.skip(skipped, for: "docker")
        if !insecureNetworks.isEmpty {
            let networks = insecureNetworks.joined(separator: ", ")
            plan.notes.append(
                "docker pulls without the node from the registries in its insecure networks \(networks)")
        }
        return chosen
    }

    // MARK: the node's settings

    /// Gives the node the machine's CA, and what it needs to reach the registries as docker would.
    private func addNodeSettings(to plan: inout ClientPlan) throws(SettingsError) -> (
        secret: String, authority: String
    ) {
        let path = DockerProxySettings.path(in: machine.dataDirectory)
        let saved = Self.readNodeSettings(at: path)
        var settings: DockerProxySettings
        do { settings = try saved ?? DockerProxySettings() } catch {
            throw SettingsError(path, "cannot be created: \(error)")
        }
        // The node's connections take the same way as docker's, and it never learns the password of docker's proxy.
        settings.earlierProxy = ProxySettings.dockerProxyURL
        settings.registryAuthorities = try registryAuthorities()
        if settings != saved {
            plan.commands.append(
                PlannedCommand("write \(path)", .beforeFiles) { [settings] machine in
                    try NodeFile.write(JSONCoding.encode(settings), to: path, in: machine.dataDirectory)
                })
        }
        return (
            settings.secret, Certificate.all(pem: settings.authorityCertificate).prefix(1).map(\.pem).joined()
        )
    }

    /// The node's user can write this file, so it counts only if the values that root passes on are well-formed.
    private static func readNodeSettings(at path: String) -> DockerProxySettings? {
        guard let bytes = try? MachineRoot.readRegularFile(path, named: path, limit: 16 << 20),
            let settings = try? JSONCoding.decode(DockerProxySettings.self, from: bytes),
            (32...128).contains(settings.secret.utf8.count),
            settings.secret.utf8.allSatisfy(ASCII.isAlphanumeric),
            !Certificate.all(pem: settings.authorityCertificate).isEmpty
        else { return nil }
        return settings
    }

    /// Returns the CAs that docker trusts besides the system's, as PEM, by registry.
    private func registryAuthorities() throws(SettingsError) -> [String: String] {
        func certificates(in paths: [String]) -> [String] {
            paths.flatMap { Certificate.all(pem: (try? machine.text($0)) ?? "") }.map(\.pem)
        }
        var paths = environment.certificateFile.map { [$0] } ?? []
        for directory in (environment.certificateDirectories ?? "").split(separator: ":") {
            paths += try machine.files(in: String(directory), suffix: "")
        }
        let system = paths.isEmpty ? [] : certificates(in: Self.systemAuthorities)
        let common = Set(certificates(in: paths)).subtracting(system).sorted()
        var authorities: [String: String] = [:]
        for registry in tunnels {
            let own = try machine.files(in: "\(MachineClient.dockerHosts)/\(registry)", suffix: ".crt")
            let text = (certificates(in: own) + common).joined()
            if !text.isEmpty { authorities[registry.text] = text }
        }
        return authorities
    }

    // MARK: dockerd's settings

    /// dockerd reads a registry's directory for each pull, so a new CA needs no restart. Its builder knows only the directories
    /// that existed at its start, and finds the CA for later registries through `SSL_CERT_DIR`.
    private func addAuthority(_ pem: String, to plan: inout ClientPlan) {
        let directories = [Self.authorityDirectory] + tunnels.map { "\(MachineClient.dockerHosts)/\($0)" }
        for directory in directories {
            plan.edit("\(directory)/\(Self.authorityName)", .whole(pem), for: .docker)
        }
    }

    private func addVariables(noProxy: String, to plan: inout ClientPlan) {
        let variables = [
            "HTTPS_PROXY": ProxySettings.dockerProxyURL,
            "NO_PROXY": noProxy,
            "SSL_CERT_DIR": environment.newCertificateDirectories(adding: Self.authorityDirectory),
        ]
        plan.edit(Self.environmentFile, .whole(ServiceEnvironment.file(with: variables)), for: .docker)
        let unit = """
            # Written by `edgenode clients configure`. To remove it, run: edgenode clients restore
            [Unit]
            # dockerd reaches no registry without this socket.
            Wants=edgenode-proxy.socket
            After=edgenode-proxy.socket
            Upholds=edgenode-proxy.socket
            # The update follows changes of dockerd's own proxy.
            Wants=edgenode-clients.service

            [Service]
            # The last environment file overrides all other variables of a unit.
            EnvironmentFile=-\(Self.environmentFile)

            """
        plan.edit(Self.dropIn, .whole(unit), for: .docker)
        for (key, value) in [("https-proxy", ProxySettings.dockerProxyURL), ("no-proxy", noProxy)] {
            guard docker.settings?.string(at: ["proxies", key])?.isEmpty == false else { continue }
            plan.edit(
                DockerDaemon.settingsPath, .jsonValue(path: ["proxies", key], value: value), for: .docker)
        }
    }
}
