import NodeConfig
import Support
import Upstream

/// The older registry settings of containerd's CRI plugin: `registry.mirrors` and `registry.configs.*.tls`.
package struct LegacyMirrors {
    private var endpoints: [String: [String]] = [:]
    /// The `tls` table of each host.
    private var tls: [String: [String: TOMLNode]] = [:]

    /// - Parameter registry: the plugin's table `registry`.
    /// - Returns: nil if the table has none of the settings.
    init?(registry: [String: TOMLNode]) {
        for (name, mirror) in registry["mirrors"]?.members ?? [:] {
            let list = mirror.members.first { $0.key.lowercased() == "endpoint" }
            endpoints[name] = list?.value.stringValues ?? []
        }
        for (host, table) in registry["configs"]?.members ?? [:] { tls[host] = table.members["tls"]?.members }
        if endpoints.isEmpty && tls.isEmpty { return nil }
    }

    /// Returns the endpoints that containerd tries before the registry itself.
    package func endpoints(for registry: String) -> [String] { endpoints[registry] ?? endpoints["*"] ?? [] }

    /// Returns a `hosts.toml` that has the same effect on the pulls from a registry.
    package func hostsText(for registry: String) -> String {
        let server = registry == "docker.io" ? "registry-1.docker.io" : registry
        var urls: [String] = []
        for url in endpoints(for: registry).map(Self.withScheme) where !urls.contains(url) {
            urls.append(url)
        }
        var lines = tlsKeys(of: server)
        // An endpoint on the registry's own host takes the place of the default one.
        if let last = urls.last, urls.contains(where: { Self.host(of: $0) == registry }) {
            urls.removeLast()
            lines = ["server = \(StringLiteral.quoted(last))"] + keys(of: last)
        }
        lines += urls.flatMap { HostsEditor.table(for: $0) + keys(of: $0).map { "  " + $0 } }
        return lines.map { $0 + "\n" }.joined()
    }

    /// containerd appends `/v2` only to an endpoint without a path.
    private func keys(of url: String) -> [String] {
        let hasPath = url.split(separator: "/").count > 2
        return (hasPath ? ["override_path = true"] : []) + tlsKeys(of: Self.host(of: url))
    }

    private func tlsKeys(of host: String) -> [String] {
        func path(_ key: String) -> String? { tls[host]?[key]?.stringValue.flatMap { $0.isEmpty ? nil : $0 } }
        var lines: [String] = []
        if case .flag(true) = tls[host]?["insecure_skip_verify"]?.value { lines.append("skip_verify = true") }
        if let authority = path("ca_file") { lines.append("ca = \(HostsEditor.list([authority]))") }
        if let certificate = path("cert_file"), let key = path("key_file") {
            lines.append("client = [\(HostsEditor.list([certificate, key]))]")
        }
        return lines
    }

    private static func host(of url: String) -> String {
        url.split(separator: "/").dropFirst().first.map(String.init) ?? url
    }

    private static func withScheme(_ endpoint: String) -> String {
        guard !endpoint.contains("://") else { return endpoint }
        let isLocal = (try? UpstreamURL(parsing: "https://" + endpoint))?.origin.isLoopback == true
        return (isLocal ? "http://" : "https://") + endpoint
    }
}
