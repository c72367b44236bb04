import AutoTLS
import Certificates
import ClientProxy
import NodeEnvironment
import OCI
import Support
import Upstream

/// Gives a dockerd that mirrors only Docker Hub the machine's proxy, and makes it trust the machine's CA.
struct DockerProxySetup {
    static let dropIn = "/etc/systemd/system/docker.service.d/zz-edgenode-clients.conf"
    static let environmentFile = ProxySettings.directory + "/docker.env"
    private static let authorityName = "edgenode.crt"

    private let machine: Machine
    private let docker: DockerDaemon
    private let environment: DockerEnvironment
    private let trust: DockerTrust
    /// The registries that docker pulls from the node through the proxy, at the latest after `restart`.
    private(set) var tunnels: [RegistryHost] = []
    private(set) var restart: ProxySettings.Restart?
    private(set) var secrets: ProxySecrets

    /// Blocks.
    init(_ docker: DockerDaemon, on machine: Machine) throws(SettingsError) {
        // The file may name dockerd's own proxy and its insecure registries.
        guard docker.settings != nil else {
            throw SettingsError(DockerDaemon.settingsPath, "is not a JSON object")
        }
        self.machine = machine
        self.docker = docker
        trust = DockerTrust(docker, on: machine)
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
        let hasNewKey = try addNodeSettings(to: &plan)
        restart = trust.restart(for: tunnels.map(\.text), hasNewKey: hasNewKey)
        noteRestart(in: &plan)
        addVariables(noProxy: noProxy, to: &plan)
        plan.needsDockerRestart = docker.isRunning && !isUsedByDaemon || restart != nil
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
            } else if let reason = machine.routes.obstacle(for: .docker, on: RegistryRoute(to: registry)) {
                skipped.append((registry, reason))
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
    /// - Returns: whether the CA has a new key.
    private mutating func addNodeSettings(to plan: inout ClientPlan) throws(SettingsError) -> Bool {
        let path = DockerProxySettings.path(in: machine.dataDirectory)
        let saved = Self.readNodeSettings(at: path)
        let hosts = tunnels.compactMap { UpstreamOrigin(authority: $0.text).flatMap { HostName($0.host) } }
        let mayRestart = machine.task == .configure && docker.info?.survivesRestart == true
        var settings: DockerProxySettings
        do {
            (plan.dockerAuthority, settings) = try DockerAuthority.next(
                after: machine.records.dockerAuthority, saved: saved, for: hosts, on: LocalMachine.identity(),
                needsInheritedKey: !trust.acceptsNewKey && !mayRestart)
            plan.dockerAuthority?.dockerdStamp = trust.stamp
        } catch {
            throw SettingsError(path, "cannot be created: \(error)")
        }
        // The node's connections take the same way as docker's.
        settings.earlierProxy = ProxySettings.dockerProxyURL
        settings.registryAuthorities = try registryAuthorities()
        secrets.tunnelSecret = settings.secret
        let files = authorityFiles
        for file in files { plan.edit(file, .whole(settings.authorityCertificate), for: .docker) }
        guard settings != saved else { return false }
        // A new key comes with a new secret, which the proxy gets first and the node last. In between, and after a
        // failure, the node refuses the tunnels and docker reaches the registries directly.
        let hasNewKey = settings.authorityKey != saved?.authorityKey
        plan.commands.append(
            PlannedCommand("write \(path)", hasNewKey ? .afterFiles : .beforeFiles) { [settings] machine in
                for file in files where hasNewKey {
                    guard try machine.root.read(file) == Array(settings.authorityCertificate.utf8) else {
                        throw SettingsError(file, "does not have the new CA")
                    }
                }
                try NodeFile.write(JSONCoding.encode(settings), to: path, in: machine.dataDirectory)
            })
        return hasNewKey
    }

    /// The node's user can write this file, so it counts only if the values that root passes on are well-formed.
    private static func readNodeSettings(at path: String) -> DockerProxySettings? {
        guard let bytes = try? MachineRoot.readRegularFile(path, named: path, limit: 16 << 20),
            let settings = try? JSONCoding.decode(DockerProxySettings.self, from: bytes),
            (32...128).contains(settings.secret.utf8.count),
            settings.secret.utf8.allSatisfy(ASCII.isAlphanumeric)
        else { return nil }
        return settings
    }

    /// Returns the CAs that docker trusts besides the system's, as PEM, by registry.
    private func registryAuthorities() throws(SettingsError) -> [String: String] {
        let common = try machine.addedAuthorities(
            file: environment.certificateFile, directories: environment.certificateDirectories)
        var authorities: [String: String] = [:]
        for registry in tunnels {
            let own = try machine.files(in: "\(MachineClient.dockerHosts)/\(registry)", suffix: ".crt")
            let text = (own.flatMap(machine.certificates) + common).joined()
            if !text.isEmpty { authorities[registry.text] = text }
        }
        return authorities
    }

    // MARK: dockerd's settings

    /// The files from which dockerd reads the CA. It may read those of `SSL_CERT_DIR` long after its start.
    private var authorityFiles: [String] {
        let system = trust.needsDirectory || trust.hasLoadedDirectory ? [DockerTrust.directory] : []
        return (system + tunnels.map { "\(MachineClient.dockerHosts)/\($0)" }).map {
            "\($0)/\(Self.authorityName)"
        }
    }

    private func noteRestart(in plan: inout ClientPlan) {
        guard let restart else { return }
        if !restart.tunnels.isEmpty {
            plan.notes.append(
                "docker pulls \(restart.tunnels.joined(separator: ", ")) without the node until dockerd restarts"
            )
        }
        if restart.endsTrust {
            plan.notes.append("dockerd trusts the machine's previous CA until it restarts")
        }
    }

    private func addVariables(noProxy: String, to plan: inout ClientPlan) {
        var variables = ["HTTPS_PROXY": ProxySettings.dockerProxyURL, "NO_PROXY": noProxy]
        if trust.needsDirectory {
            variables["SSL_CERT_DIR"] = environment.newCertificateDirectories(adding: DockerTrust.directory)
        }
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
