import Certificates
import NodeTrust
import OCI
import Support
import Upstream

/// The settings that a container client needs: the nodes' addresses and the registries that they mirror.
package struct MirrorSettings: Sendable, Equatable {
    package struct Registry: Sendable, Equatable {
        package var name: RegistryHost
        /// The server that the client falls back to if all nodes fail.
        package var server: UpstreamOrigin
    }

    /// The nodes, in the order in which clients try them. Never empty.
    package internal(set) var nodes: [UpstreamOrigin]
    /// The nodes' own addresses, which differ from `nodes` if that is the relay.
    var directNodes: [UpstreamOrigin]
    package internal(set) var registries: [Registry]
    /// The CA file for the nodes' certificates, as a path on the client's machine.
    package let caFile: String?
    /// The node's built-in CA, if the script installs it as `caFile`.
    package let authority: ClientFile?
    /// Whether clients also need the nodes' own addresses, for hosted images.
    let hostsImages: Bool
    /// Set at an enrolled site, where the script leaves no step to the user.
    let site: ClientSetupInfo.Site?
    /// The CA of the nodes' certificates for registries, as PEM.
    let registryAuthority: String?
    /// Whether the script restarts dockerd even if that stops containers.
    package var restartsDocker = false
    /// Whether the user has not restricted the settings to some registries.
    let hasAllRegistries: Bool
    /// Whether the site decides which nodes the clients use. Otherwise the user has chosen them, or has logged in.
    package var followsSite = false
    /// Whether the refresh may scan the network for a node that has a new address.
    package var scansNetwork = true
    /// Whether the script leaves nothing running: no relay, no refresh, and no proxy for dockerd.
    package var writesOnlySettings = false
    /// Whether the script replaces other files without asking.
    package var replacesFiles = false
    /// Whether clients ask the registry itself if no node serves an image, also because the policy denies it.
    package var fallsBack = true
    /// Where containerd looks for a `hosts.toml` for each registry.
    private(set) var hostsFolder = Self.standardHostsFolder
    static let standardHostsFolder = "/etc/containerd/certs.d"
    /// Whether the nodes also use Docker Hub for image names without a registry.
    package let isHubDefault: Bool

    /// - Parameters:
    ///   - bases: the URLs of one or more nodes.
    ///   - names: the names or aliases of registries. If empty, all of the nodes' registries are used.
    /// - Throws: `CommandFailure.usage` for a URL that clients cannot use, an unknown registry, or a CA file
    ///   without https.
    package init(
        _ metadata: ClientSetupInfo, nodes bases: [String], registries names: [String] = [],
        caFile: String? = nil
    ) throws(CommandFailure) {
        var nodes: [UpstreamOrigin] = []
        for base in bases {
            let url = try Self.url(base)
            guard url.path == "/", url.query == nil else {
                throw CommandFailure(
                    .usage,
                    "--url: container clients do not support a path in a registry URL; use \(url.origin)")
            }
            guard url.origin != Self.relay else {
                throw CommandFailure(
                    .usage, "\(Self.relay) is this machine's relay; use the address of a node")
            }
            if !nodes.contains(url.origin) { nodes.append(url.origin) }
        }
        self.nodes = nodes
        directNodes = nodes
        if let caFile {
            if let node = nodes.first(where: { $0.scheme == .http }) {
                throw CommandFailure(.usage, "--ca: \(node) is plain http and has no certificate")
            }
            guard caFile.hasPrefix("/"), caFile.utf8.allSatisfy({ $0 >= 0x20 && $0 != 0x7f })
            else {
                throw CommandFailure(
                    .usage, "--ca: specify the absolute path of the file on the client's machine")
            }
        }
        let isSecure = caFile == nil && nodes.allSatisfy { $0.scheme == .https }
        authority = isSecure ? ClientFile(authority: metadata.authority ?? "") : nil
        self.caFile = caFile ?? authority?.path
        (hostsImages, hasAllRegistries) = (metadata.hostsImages == true, names.isEmpty)
        site = metadata.site
        registryAuthority = Certificate.all(pem: metadata.registryAuthority ?? "").first?.pem
        isHubDefault = metadata.defaultRegistry == RegistryHost.dockerHub.text
        var known: [Registry] = []
        for registry in metadata.registries {
            guard let name = try? RegistryHost(registry.name),
                let server = try? UpstreamURL(parsing: registry.server)
            else {
                throw CommandFailure(.badData, "the node reported an invalid registry: \(registry.name)")
            }
            known.append(Registry(name: name, server: server.origin))
        }
        guard !known.isEmpty || metadata.hostsImages == true else {
            throw CommandFailure(
                .usage, "the node offers no registry to this client; send credentials for the node over TLS")
        }
        if names.isEmpty {
            registries = known
            return
        }
        var chosen: [Registry] = []
        for name in names {
            guard let host = try? RegistryHost(name), let registry = known.first(where: { $0.name == host })
            else {
                throw CommandFailure(
                    .usage,
                    "--registry: unknown registry \"\(name)\"; this node serves: "
                        + known.map(\.name.text).joined(separator: ", "))
            }
            if !chosen.contains(registry) { chosen.append(registry) }
        }
        registries = chosen
    }

    /// - Throws: `CommandFailure.usage` if `folder` is not an absolute path.
    package mutating func look(in folder: String) throws(CommandFailure) {
        guard folder.hasPrefix("/"), folder.utf8.allSatisfy({ $0 >= 0x20 && $0 != 0x7f }) else {
            throw CommandFailure(
                .usage, "--hosts-dir: specify the absolute path of the directory on the client's machine")
        }
        hostsFolder =
            folder.utf8.count > 1 && folder.utf8.last == UInt8(ascii: "/")
            ? String(decoding: folder.utf8.dropLast(), as: UTF8.self) : folder
    }

    /// Parses a node URL that the user supplied.
    package static func url(_ text: String) throws(CommandFailure) -> UpstreamURL {
        do throws(UpstreamURLError) { return try UpstreamURL(parsing: text) } catch {
            throw CommandFailure(.usage, "--url: \(error)")
        }
    }

    /// Returns the files that make a client try the nodes first and fall back to the registry itself.
    /// - Throws: `CommandFailure.usage` for a node with an IPv6 address if the client does not support one.
    ///   containerd before release 2 would ignore the whole file, and podman would pull nothing at all.
    package func files(for client: ContainerClient) throws(CommandFailure) -> [ClientFile] {
        if client != .docker, let node = nodes.first(where: { $0.host.contains(":") }) {
            let named = UpstreamOrigin(scheme: node.scheme, host: "edge", port: node.port)
            throw CommandFailure(
                .usage,
                "--url: \(client.rawValue) does not accept an IPv6 address here. Add a name to the client's /etc/hosts"
                    + " (\(node.host) edge) and use --url \(named)")
        }
        return switch client {
        case .docker: [dockerDaemon] + registries.map { hosts(of: $0, below: "/etc/docker/certs.d") }
        case .containerd, .k0s, .microk8s:
            registries.map { hosts(of: $0, below: hostsFolder(of: client) ?? hostsFolder) }
        case .podman, .criO: [containersRegistries]
        case .buildkit: [buildkitDaemon]
        case .k3s, .rke2: [rancherRegistries(of: client)]
        }
    }

    /// Returns nil for a client that is not configured through containerd's hosts directory.
    func hostsFolder(of client: ContainerClient) -> String? {
        switch client {
        case .containerd: hostsFolder
        case .k0s: "/etc/k0s/containerd.d/certs.d"
        case .microk8s: "/var/snap/microk8s/current/args/certs.d"
        case .docker, .podman, .criO, .buildkit, .k3s, .rke2: nil
        }
    }

    /// The registries under whose own names the nodes answer with a certificate that the script makes trusted.
    var redirectableRegistries: [RegistryHost] {
        guard let site, authority != nil else { return [] }
        return registries.map(\.name).filter { site.registryHosts.contains($0.text) }
    }

    /// The nodes from which hosted images can be pulled only if clients are told to use plain HTTP.
    var plainHostingNodes: [UpstreamOrigin] {
        nodes.filter { node in
            hostsImages && node.scheme == .http && !registries.contains { $0.name.text == node.authority }
        }
    }
}
