import ClientConfig
import ContainerdConfig
import NodeConfig
import OCI
import Support
import Upstream

/// Adds the mirror to the `hosts.toml` files that containerd and docker read.
///
/// A client reads the first directory that exists for a registry, and in it either `hosts.toml` or the certificate
/// files. A new `hosts.toml` hides those files and the later directories, so it must repeat their settings.
struct HostsSetup {
    let machine: Machine
    let client: MachineClient
    /// The directories that the client searches, of which the first is written.
    let directories: [String]
    /// The hosts for which the client has a login.
    var logins: [String] = []

    /// Returns the registries that get the mirror.
    func add(to plan: inout ClientPlan) -> [RegistryHost] {
        var mirrored: [RegistryHost] = []
        var skipped: [(registry: RegistryHost, reason: String)] = []
        var bypassing: [(registry: RegistryHost, reason: String)] = []
        let root = machine.root
        let siblings = root.names(in: directories[0]).map { "\(directories[0])/\($0)" }
        let pathsByLocation = Dictionary(grouping: siblings, by: root.locate)
        let planned = Set(plan.files.map { root.locate($0.path) })
        for registry in machine.facts.registries {
            do throws(SettingsError) {
                if let reason = machine.routes.obstacle(for: client, on: try route(to: registry)) {
                    bypassing.append((registry, reason))
                    continue
                }
                let directory = candidates(for: registry)[0]
                let path = directory + "/hosts.toml"
                // The mirror's URL names one registry, and would apply to the other too.
                if let other = pathsByLocation[root.locate(directory)]?.first(where: { $0 != directory }) {
                    throw SettingsError(directory, "is the same directory as \(other)")
                }
                // A link may give docker and containerd the same files.
                guard !planned.contains(root.locate(path)) else {
                    mirrored.append(registry)
                    continue
                }
                let text = try addingMirror(for: registry, to: try presentSettings(of: registry), at: path)
                plan.edit(path, .marked(text), for: client)
                mirrored.append(registry)
            } catch {
                skipped.append((registry, "\(error)"))
            }
        }
        plan.skip(bypassing + skipped, for: client.rawValue)
        if mirrored.isEmpty, let reason = skipped.first?.reason { plan.refuse(client, reason) }
        return mirrored
    }

    /// Returns the client's own route. It also covers a dockerd that reads only the certificates in its directories.
    func route(to registry: RegistryHost) throws(SettingsError) -> RegistryRoute {
        if client == .docker, machine.docker?.settings == nil {
            _ = try machine.read(DockerDaemon.settingsPath)
            throw SettingsError(DockerDaemon.settingsPath, "is not a JSON object")
        }
        let directory = candidates(for: registry)[0]
        let path = directory + "/hosts.toml"
        let readsFile = client != .docker || machine.docker?.usesHostsFiles == true
        var text =
            readsFile
            ? try presentSettings(of: registry) : MarkedText.text(of: try certificateKeys(in: directory))
        if client == .docker, try TOMLNode(text, in: path)["host"]?.members.isEmpty != false {
            text += "\n" + MarkedText.text(of: try dockerSettings(for: registry).tables)
        }
        var route = RegistryRoute(
            to: registry, hosts: try TOMLNode(text, in: path), in: directory, isNode: machine.isNode)
        route.note(logins: logins)
        return route
    }

    private func candidates(for registry: RegistryHost) -> [String] {
        directories.flatMap { directory in
            // containerd prefers host_port_ to host:port.
            let renamed = "\(directory)/\(registry.segment)_"
            let own =
                registry.text.contains(":") && machine.root.exists(renamed)
                ? renamed : "\(directory)/\(registry)"
            return [own, "\(directory)/_default"]
        }
    }

    /// Returns a `hosts.toml` that has the same effect as the user's files.
    private func presentSettings(of registry: RegistryHost) throws(SettingsError) -> String {
        for (index, directory) in candidates(for: registry).enumerated() {
            let path = directory + "/hosts.toml"
            if let text = try machine.text(path) {
                let root = try TOMLNode(text, in: path)
                guard !MarkedText.lines(of: text.utf8).contains(MarkedFile.Markers.chart.begin) else {
                    throw SettingsError(path, "is managed by edgenode's Helm chart")
                }
                guard index == 0 || !Self.hasRelativePaths(root) else {
                    throw SettingsError(path, "names certificates by relative paths, so it cannot be copied")
                }
                return text
            }
            let keys = try certificateKeys(in: directory)
            if !keys.isEmpty { return MarkedText.text(of: keys) }
        }
        return ""
    }

    private static func hasRelativePaths(_ root: TOMLNode) -> Bool {
        func paths(_ node: TOMLNode?) -> [String] {
            node?.stringValue.map { [$0] } ?? (node?.items ?? []).flatMap { paths($0) }
        }
        let tables = [root] + (root["host"]?.members ?? [:]).values
        return tables.flatMap { paths($0["ca"]) + paths($0["client"]) }.contains { !$0.hasPrefix("/") }
    }

    /// Returns the lines that name the certificate files in a directory.
    private func certificateKeys(in directory: String) throws(SettingsError) -> [String] {
        let paths = try machine.files(in: directory, suffix: "")
        return HostsEditor.certificateKeys(for: paths).map(\.line)
    }

    private func addingMirror(for registry: RegistryHost, to present: String, at path: String)
        throws(SettingsError) -> String
    {
        let editor: HostsEditor
        do { editor = try HostsEditor(MarkedText.file(present)) } catch {
            throw SettingsError(path, "cannot be edited: \(error)")
        }
        let url = Self.url(of: machine.mirror, for: registry)
        guard editor.hosts[url] == nil else { return present }
        var keys: [String] = []
        var tables = HostsEditor.table(for: url) + ["  override_path = true"]
        if client == .docker {
            let root = try TOMLNode(present, in: path)
            let copied = editor.hosts.isEmpty ? try dockerSettings(for: registry) : nil
            let server =
                root["server"] == nil
                ? ["server = \(StringLiteral.quoted(copied?.server ?? Self.server(of: registry)))"] : []
            let capabilities = "capabilities = \(HostsEditor.list(MirrorSettings.serverCapabilities))"
            keys = server + (root["capabilities"] == nil ? [capabilities] : [])
            tables += copied?.tables ?? []
        }
        do { return String(decoding: try editor.adding(tables, topLevel: keys), as: UTF8.self) } catch {
            throw SettingsError(path, "cannot be edited: \(error)")
        }
    }

    /// Returns the URL at which containerd gets a registry's images from the node.
    static func url(of mirror: UpstreamOrigin, for registry: RegistryHost) -> String {
        "\(mirror)/v2/\(registry)"
    }

    /// dockerd ignores `registry-mirrors` and `insecure-registries` for a registry whose file lists a host.
    private func dockerSettings(for registry: RegistryHost) throws(SettingsError) -> (
        server: String, tables: [String]
    ) {
        let insecure = machine.docker?.insecureRegistries ?? []
        var urls =
            registry == .dockerHub ? machine.docker?.settings?.strings(at: ["registry-mirrors"]) ?? [] : []
        var server = Self.server(of: registry)
        // Insecure means HTTPS without verification, and then plain HTTP.
        let isInsecure = insecure.contains(registry.text) && registry != .dockerHub
        if isInsecure {
            urls.append(server)
            server = "http://\(registry)"
        }
        var tables: [String] = []
        var seen: Set<String> = []
        for url in urls where seen.insert(url).inserted {
            let host = url.split(separator: "/").dropFirst().first.map(String.init) ?? url
            let isRegistry = isInsecure && host == registry.text
            let capabilities = isRegistry ? MirrorSettings.serverCapabilities : HostsEditor.mirrorCapabilities
            tables += HostsEditor.table(for: url, capabilities: capabilities)
            let certificates = try certificateKeys(in: "\(directories[0])/\(host)")
            let origin = try? UpstreamURL(parsing: url).origin
            let isUnverified =
                certificates.isEmpty && origin?.scheme == .https
                && origin.map { machine.docker?.isInsecure($0) } == true
            if insecure.contains(host) || isUnverified { tables.append("  skip_verify = true") }
            tables += certificates.map { "  " + $0 }
        }
        return (server, tables)
    }

    private static func server(of registry: RegistryHost) -> String {
        "https://" + (registry == .dockerHub ? "registry-1.docker.io" : registry.text)
    }
}
