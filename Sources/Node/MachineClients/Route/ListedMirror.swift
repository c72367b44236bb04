import ContainerdConfig
import NodeConfig
import OCI
import Support
import Upstream

/// A mirror of a client that has no `hosts.toml`.
struct ListedMirror {
    /// With its scheme. A path replaces `/v2`.
    let url: String
    var skipsVerification = false
    /// Whether the client sends a certificate, changes the names, or asks only for digests.
    var isSpecial = false
    var authorityFiles: [String] = []

    /// Returns the URL of a mirror that is written as a host and a prefix of its repositories.
    static func url(of location: String, scheme: UpstreamOrigin.Scheme = .https) -> String {
        let host = host(of: location)
        return "\(scheme.rawValue)://\(host)/v2\(location.dropFirst(host.count))"
    }

    /// Returns the host and port of a location or a URL.
    static func host(of location: String) -> String {
        let start = location.firstRange(of: "://")?.upperBound ?? location.startIndex
        return String(location[start...].prefix { $0 != "/" })
    }

    fileprivate var table: [String] {
        HostsEditor.table(for: url, capabilities: isSpecial ? ["pull"] : HostsEditor.mirrorCapabilities) + [
            "override_path = \(url.split(separator: "/").count > 2)", "skip_verify = \(skipsVerification)",
            "ca = \(HostsEditor.list(authorityFiles))",
        ]
    }
}

extension RegistryRoute {
    /// Describes the mirrors as a `hosts.toml`, whose rules the node follows.
    /// - Parameter authorityFiles: those of the registry's own server.
    init(
        to registry: RegistryHost, mirrors: [ListedMirror], authorityFiles: [String],
        isNode: (UpstreamOrigin) -> Bool
    ) {
        var seen: Set<String> = []
        let tables = mirrors.filter { seen.insert($0.url).inserted }.flatMap(\.table)
        let text = MarkedText.text(of: ["ca = \(HostsEditor.list(authorityFiles))"] + tables)
        guard let hosts = try? TOMLNode.parse(text) else {
            self.init(to: registry)
            limitation = "the location of its mirror is invalid"
            return
        }
        self.init(to: registry, hosts: hosts, isNode: isNode)
    }
}
