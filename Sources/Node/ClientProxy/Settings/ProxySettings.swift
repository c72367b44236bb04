import Support
import Upstream

/// The settings of `edgenode clients proxy` and `edgenode clients hosts`, which contain no secret. `edgenode clients
/// configure` writes them, and the proxy reads them for each connection (Sources/Node/client-nodes.md).
package struct ProxySettings: Codable, Equatable, Sendable {
    package static let directory = "/etc/edgenode/proxy"
    package static let path = directory + "/settings.json"
    /// The `host:port` of the site's nodes, one on each line, if the machine has had a relay since it started.
    package static let relayNodesPath = "/run/edgenode-proxy.nodes"
    package static let defaultDockerRoot = "/var/lib/docker"
    /// The address of the second socket of `edgenode-proxy.socket`.
    package static let dockerProxyURL = "http://127.0.0.1:4899"

    /// The `address:port` at which the local node serves plain HTTP.
    package var node: String
    /// The ID of the user who runs the node.
    package var nodeUser: UInt32
    /// The registries for which dockerd trusts the machine's CA, as they appear in image names.
    package var tunnels: [String] = []
    /// Set if dockerd had to restart when the settings were written.
    package var restart: Restart?
    /// The networks among dockerd's insecure registries.
    package var insecureNetworks: [String] = []
    /// The host names that are looked up before docker has used them.
    package var offlineHosts: [String] = []
    /// The host names of the other registries, which get an entry in /etc/hosts after a first use or in a known outage.
    package var outageHosts: [String]?
    /// The host names that a docker command gives an entry without any sign of an outage, or nil for all known ones.
    package var immediateHosts: [String]?
    /// dockerd's `data-root`, unless it is the default.
    package var dockerRoot: String?
    /// Nil unless the site has private modules.
    package var go: ModuleFallback?

    package init(node: String, nodeUser: UInt32) {
        self.node = node
        self.nodeUser = nodeUser
    }

    /// All names that can get an entry in /etc/hosts.
    package var hostNames: [String] { offlineHosts + (outageHosts ?? []) }

    /// Returns nil if the file is missing or unusable. Blocks.
    package static func read(from path: String) -> ProxySettings? {
        try? StateFile(path).read(ProxySettings.self)
    }

    /// Returns the registry at a server, if dockerd trusts the machine's CA for it. Blocks.
    func tunnel(to origin: UpstreamOrigin) -> String? {
        let added = restart.flatMap { $0.hasHappened ? $0.tunnels : nil } ?? []
        return (tunnels + added).first { UpstreamOrigin(authority: $0) == origin }
    }
}

/// The secrets of the proxy. systemd reads them from a file that only root can read, and passes them in the environment.
package struct ProxySecrets: Equatable, Sendable {
    package static let path = ProxySettings.directory + "/secrets.env"

    /// The secret that the node demands in a CONNECT request.
    package var tunnelSecret: String
    /// The `HTTPS_PROXY` that dockerd would have without edgenode, or an empty string.
    package var earlierProxy: String
    /// The `NO_PROXY` that dockerd would have without edgenode.
    package var earlierNoProxy: String

    package init(tunnelSecret: String, earlierProxy: String, earlierNoProxy: String) {
        self.tunnelSecret = tunnelSecret
        self.earlierProxy = earlierProxy
        self.earlierNoProxy = earlierNoProxy
    }

    package init(environment: [String: String]) {
        tunnelSecret = environment["TUNNEL_SECRET"] ?? ""
        earlierProxy = environment["EARLIER_PROXY"] ?? ""
        earlierNoProxy = environment["EARLIER_NO_PROXY"] ?? ""
    }

    /// The variables. The client script's relay uses the same names for dockerd's proxy.
    package var environment: [String: String] {
        ["TUNNEL_SECRET": tunnelSecret, "EARLIER_PROXY": earlierProxy, "EARLIER_NO_PROXY": earlierNoProxy]
    }
}

extension UpstreamOrigin {
    /// Parses `host` or `host:port` as the address of an HTTPS server.
    package init?(authority: String) {
        guard let url = try? UpstreamURL(parsing: "https://" + authority) else { return nil }
        self = url.origin
    }

    /// The target of a CONNECT request, which always has a port.
    package var hostAndPort: String { host.contains(":") ? "[\(host)]:\(port)" : "\(host):\(port)" }
}
