import Glibc
import OCI
import Routing
import Support
import Upstream

/// The way in which a machine's clients reach their sources without edgenode, and the content of `machine-route.json`
/// (Sources/Node/state-formats.md). `edgenode clients configure` writes it, and a node that serves only that machine follows it.
package struct MachineRoute: Codable, Sendable, Equatable {
    /// The servers of one registry, as base URLs in the order in which they are tried.
    package struct Registry: Codable, Sendable, Equatable {
        package var mirrors: [String] = []
        /// Replaces the registry's own server.
        package var server: String?
        /// The URLs whose path replaces `/v2`.
        package var apiRoots: [String] = []
        /// Further CAs as PEM.
        package var authorities = ""

        package init() {}

        package init(_ entry: ContainerdHosts.Entry) {
            mirrors = entry.mirrors.map(\.description)
            server = entry.server?.description
            apiRoots = entry.apiRoots.map(\.description).sorted()
        }

        /// Returns the servers in a form that can be compared: the registry's name for its own server, and the URL of the
        /// API for any other. Servers after the registry's own are omitted, because it answers for all of its names.
        package func sources(of registry: RegistryHost) -> [String] {
            let ownNames = registry == .dockerHub ? Self.hubNames : [registry.text]
            var sources: [String] = []
            for text in mirrors + [server ?? "https://\(registry)"] {
                guard let url = try? UpstreamURL(parsing: text) else { continue }
                if url.path == "/", ownNames.contains(url.origin.authority) {
                    return sources + [registry.text]
                }
                let source = apiRoots.contains(text) ? text : "\(url.appending("v2"))"
                if !sources.contains(source) { sources.append(source) }
            }
            return sources
        }

        private static let hubNames = ["docker.io", "index.docker.io", "registry-1.docker.io"]

        fileprivate var entry: ContainerdHosts.Entry {
            var entry = ContainerdHosts.Entry()
            entry.mirrors = mirrors.compactMap { try? UpstreamURL(parsing: $0) }
            entry.server = server.flatMap { try? UpstreamURL(parsing: $0) }
            entry.apiRoots = Set(apiRoots.compactMap { try? UpstreamURL(parsing: $0) })
            return entry
        }
    }

    package enum Fallback: String, Codable, Sendable { case nothing, modules, everything }

    package struct Damage: Error {}

    private static let currentVersion = 1

    private var version = currentVersion
    package var proxy: SavedProxy?
    /// The content that the node fetches directly while the proxy accepts no connection.
    package var withoutProxy = Fallback.nothing
    /// The origins of the mirrors that their client reaches without a proxy, as the node then does whatever its own proxy.
    package var directMirrors: [String] = []
    /// Further CAs for all upstreams, as PEM.
    package var authorities = ""
    package var registries: [String: Registry] = [:]
    /// As in `go.upstreams`.
    package var moduleProxies: String?

    package init() {}

    package static func path(in dataDirectory: String) -> String { dataDirectory + "/machine-route.json" }

    /// Returns nil if the file is missing. Blocks.
    /// - Throws: if the file exists, and is unreadable, invalid or from a later release.
    package static func read(from dataDirectory: String) throws(Damage) -> MachineRoute? {
        let path = path(in: dataDirectory)
        var status = stat()
        // Only another user's command, and never the node, cannot search the data directory.
        if lstat(path, &status) != 0, [ENOENT, ENOTDIR, EACCES].contains(errno) { return nil }
        let route: MachineRoute?
        do { route = try StateFile(path).read(MachineRoute.self) } catch { throw Damage() }
        if let route, route.version != currentVersion { throw Damage() }
        return route
    }

    /// Identifies the content.
    package var digest: String { "\(Digest(of: (try? JSONCoding.encode(self)) ?? []))" }

    /// Describes the route without passwords, one setting on each line.
    package var lines: [String] {
        func count(_ pem: String) -> String { pluralize(pem.ranges(of: "BEGIN CERTIFICATE").count, "CA") }
        var lines = proxy?.variables.map { "\($0.name)=\($0.value)" } ?? []
        if withoutProxy != .nothing {
            lines.append("without the proxy while it is unreachable: \(withoutProxy)")
        }
        if !authorities.isEmpty { lines.append("all upstreams: \(count(authorities))") }
        for (name, registry) in registries.sorted(by: { $0.key < $1.key }) {
            let servers = (registry.mirrors + [registry.server ?? name]).joined(separator: ", then ")
            let trust = registry.authorities.isEmpty ? "" : ", with \(count(registry.authorities))"
            lines.append("\(name): \(servers)\(trust)")
        }
        if let moduleProxies { lines.append("modules: \(moduleProxies)") }
        return lines.map(TerminalText.line)
    }

    /// Returns the registry with the machine's CAs.
    /// - Parameter replacesServers: whether it gets the machine's mirrors too.
    func applied(to upstream: RegistryUpstream, replacesServers: Bool) -> RegistryUpstream {
        guard let registry = registries[upstream.host.text] else { return upstream }
        var result = replacesServers ? registry.entry.applied(to: upstream) : upstream
        if replacesServers { result.machineServers = .followed }
        result.authorities = registry.authorities
        return result
    }
}
