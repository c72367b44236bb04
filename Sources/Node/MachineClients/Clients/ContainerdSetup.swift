import ContainerdConfig
import Glibc
import NodeConfig
import OCI
import Problems
import Support

/// Gives containerd's tools the mirror, and makes its CRI plugin read the same files.
struct ContainerdSetup {
    private static let configFile = MachineClient.containerdConfig
    private static let standardDirectories = [MachineClient.containerdHosts, MachineClient.dockerHosts]

    let machine: Machine

    /// The routes of the CRI plugin if that is in use, and otherwise those of ctr and nerdctl.
    var routes: [RegistryRoute] {
        do throws(SettingsError) {
            let config = usesCRI ? try readConfig() : nil
            guard let config, !config.isCRIDisabled else { return routes(in: Self.standardDirectories) }
            let listed = Self.directories(of: config)
            guard listed.isEmpty, let legacy = try legacySetup(in: config) else {
                return routes(in: listed.isEmpty ? Self.standardDirectories : listed)
            }
            return machine.registryRoutes(of: .containerd) { try route(to: $0, by: legacy) }
        } catch {
            return machine.earlierRoutes(of: .containerd)
        }
    }

    private func routes(in directories: [String]) -> [RegistryRoute] {
        machine.registryRoutes(of: .containerd, reading: hosts(in: directories).route)
    }

    private func hosts(in directories: [String]) -> HostsSetup {
        HostsSetup(machine: machine, client: .containerd, directories: directories, logins: logins)
    }

    /// The hosts for which the CRI plugin or root's nerdctl has a login.
    private var logins: [String] {
        var hosts = machine.program("nerdctl") == nil ? [] : machine.rootsDockerLogins
        guard usesCRI, let config = try? readConfig(), !config.isCRIDisabled else { return hosts }
        for path in Set(
            [Self.configFile, config.lastCRIFile ?? Self.configFile] + config.legacySettings.keys)
        {
            guard let root = try? TOMLNode(machine.text(path) ?? "", in: path) else { continue }
            for plugin in (root["plugins"]?.members ?? [:]).values {
                let configs = plugin["registry"]?["configs"]?.members ?? [:]
                hosts += configs.filter { $0.value["auth"] != nil }.map(\.key)
                hosts += (plugin["registry"]?["auths"]?.members ?? [:]).keys.map(ListedMirror.host)
            }
        }
        return hosts
    }

    /// Nothing uses the CRI plugin of the containerd that comes with docker.
    private var usesCRI: Bool { machine.docker == nil || machine.program("kubelet") != nil }

    private static func directories(of config: DaemonConfig) -> [String] {
        config.hostsDirectories.map { "/" + $0.trimmed { $0 == "/" } }
    }

    private func route(to registry: RegistryHost, by legacy: LegacyMirrorSetup) throws(SettingsError)
        -> RegistryRoute
    {
        let hosts = try TOMLNode(legacy.settings.hostsText(for: registry.text), in: legacy.path)
        var route = RegistryRoute(to: registry, hosts: hosts, isNode: machine.isNode)
        route.note(logins: logins)
        return route
    }

    func add(to plan: inout ClientPlan) throws(SettingsError) {
        let mirrored = hosts(in: Self.standardDirectories).add(to: &plan)
        plan.checks += mirrored.prefix(1).map { .init(tool: .ctr, client: .containerd, registry: $0) }
        guard usesCRI else { return }
        let config = try readConfig()
        guard !config.isCRIDisabled else { return }
        let listed = Self.directories(of: config)
        if listed.isEmpty, let legacy = try legacySetup(in: config) {
            return try add(legacy, to: &plan)
        }
        var checked = mirrored
        if let first = listed.first, first != MachineClient.containerdHosts {
            checked = hosts(in: listed).add(to: &plan)
        }
        if try needsConfigPath(config, listed: listed) {
            try setConfigPath(in: config, to: listed.first ?? MachineClient.containerdHosts, plan: &plan)
        }
        plan.checks += checked.prefix(1).map { .init(tool: .cri, client: .containerd, registry: $0) }
    }

    /// Returns nil unless the CRI plugin uses the older registry settings.
    func legacySetup(in config: DaemonConfig) throws(SettingsError) -> LegacyMirrorSetup? {
        // In containerd 1.x, an imported file replaces all settings of the plugin.
        let effective = config.legacySettings.filter { config.version >= 3 || $0.key == config.lastCRIFile }
        guard let (path, settings) = effective.min(by: { $0.key < $1.key }) else { return nil }
        guard effective.count == 1 else {
            throw SettingsError(
                path, "is one of several files with registry mirrors or TLS settings; move them into one file"
            )
        }
        let root = try TOMLNode(try machine.text(path) ?? "", in: path)
        let mirror = machine.mirror
        return LegacyMirrorSetup(
            url: { HostsSetup.url(of: mirror, for: $0) }, path: path,
            plugin: Self.plugin(in: root, of: config),
            settings: settings)
    }

    private func add(_ legacy: LegacyMirrorSetup, to plan: inout ClientPlan) throws(SettingsError) {
        var own: [RegistryRoute] = []
        for registry in machine.facts.registries { own.append(try route(to: registry, by: legacy)) }
        let registries = plan.admit(own, of: .containerd, on: machine)
        let text = try legacy.adding(registries, to: try machine.text(legacy.path) ?? "")
        plan.edit(legacy.path, .marked(text), for: .containerd)
        plan.containerdConfigFile = legacy.path
        plan.checks += registries.prefix(1).map { .init(tool: .cri, client: .containerd, registry: $0) }
    }

    /// Returns the name that the CRI plugin has in one of the files.
    private static func plugin(in root: TOMLNode, of config: DaemonConfig) -> String {
        var version = config.version
        if case .integer(let number) = root["version"]?.value { version = number }
        guard version <= 1 else { return DaemonConfig.plugin(version) }
        return (1...3).reversed().map(DaemonConfig.plugin).first { root["plugins"]?[$0] != nil } ?? "cri"
    }

    private func needsConfigPath(_ config: DaemonConfig, listed: [String]) throws(SettingsError) -> Bool {
        if listed.isEmpty { return true }
        // In containerd 1.x, an imported file replaces all settings of the plugin.
        if config.version < 3, config.overridingFile != nil { return true }
        // Some releases from 2.1 on take the default list for one directory. Others read the user's files in the second.
        guard config.version >= 3, listed == Self.standardDirectories else { return false }
        for name in try machine.names(in: MachineClient.dockerHosts) {
            guard try machine.names(in: "\(MachineClient.dockerHosts)/\(name)").isEmpty else {
                return false
            }
        }
        return true
    }

    func readConfig() throws(SettingsError) -> DaemonConfig {
        do {
            return try DaemonConfig(
                path: Self.configFile,
                read: { try machine.read($0) ?? ($0 == Self.configFile ? Array("version = 2".utf8) : nil) },
                expand: { pattern in
                    let directory = MachineRoot.directory(of: pattern)
                    let paths = machine.root.names(in: directory).map { "\(directory)/\($0)" }
                    return paths.filter { fnmatch(pattern, $0, 0) == 0 }
                })
        } catch {
            throw SettingsError(
                error.subject, "cannot be used (\(error.facts["reason"] ?? "it does not exist"))")
        }
    }

    private func setConfigPath(in config: DaemonConfig, to directory: String, plan: inout ClientPlan)
        throws(SettingsError)
    {
        let path = config.lastCRIFile ?? Self.configFile
        let present = try machine.text(path) ?? MarkedText.inserting(["version = 2"], into: "")
        let root = try TOMLNode(present, in: path)
        let plugin = Self.plugin(in: root, of: config)
        func registry(in root: TOMLNode?) -> TOMLNode? { root?["plugins"]?[plugin]?["registry"] }

        let setting = "  config_path = \(StringLiteral.quoted(directory))"
        var candidates: [String] = []
        if let line = registry(in: root)?["config_path"]?.line {
            // A dotted key or an inline table may set more than the path.
            if TextDecoding.trimmed(MarkedText.lines(of: present.utf8)[line - 1]).hasPrefix("config_path") {
                candidates.append(
                    MarkedText.inserting([setting], into: present, at: line - 1, replaces: true))
            }
        } else {
            let header = "[plugins.\(StringLiteral.quoted(plugin)).registry]"
            candidates.append(MarkedText.inserting([header, setting], into: present))
            candidates.append(MarkedText.inserting([setting], into: present, at: registry(in: root)?.line))
        }
        let text = candidates.first {
            registry(in: try? TOMLNode($0, in: path))?["config_path"]?.stringValue == directory
        }
        guard let text else {
            throw SettingsError(
                path,
                "cannot be edited; set config_path = \"\(directory)\" in the CRI plugin's registry table")
        }
        plan.edit(path, .marked(text), for: .containerd)
        plan.containerdConfigFile = path
    }
}
