import Certificates
import Gossip
import Support

import class FoundationEssentials.JSONEncoder

/// The settings with which a node terminates the tunnels of its own machine's dockerd (Sources/Node/tunnels.md).
/// `edgenode clients configure` saves them in the data directory, and the node reads each change at the next tunnel.
package struct DockerProxySettings: Codable, Equatable, Sendable {
    /// `edgenode clients proxy` sends this in each CONNECT request, as `Proxy-Authorization: Bearer SECRET`.
    /// Other users of the machine must not learn it.
    package let secret: String
    /// The certificate of the machine's CA, as PEM. dockerd must trust it for each tunneled registry.
    package let authorityCertificate: String
    /// The key of the machine's CA, as PEM. It never leaves the machine.
    package let authorityKey: String
    /// The URL of an HTTPS proxy that reaches the registries as dockerd did before, or nil to connect directly.
    package var earlierProxy: String?
    /// The user's CAs from `/etc/docker/certs.d`, as PEM, by registry as it appears in image names.
    package var registryAuthorities: [String: String] = [:]

    /// Creates a new secret and a new CA.
    package init() throws {
        let key = try PrivateKey()
        secret = Hex.encode(Blake2b.random(32))
        authorityCertificate = try RegistryAuthority.create(key: key).certificate.pem
        authorityKey = key.pem
    }

    package static func path(in dataDirectory: String) -> String { dataDirectory + "/docker-proxy.json" }

    /// Returns nil if the machine's dockerd is not set up. Blocks.
    package static func read(in dataDirectory: String) throws -> DockerProxySettings? {
        try StateFile(path(in: dataDirectory)).read(DockerProxySettings.self)
    }

    /// Saves the settings with mode 0600. Call it as the owner of the data directory. Blocks.
    package func write(in dataDirectory: String) throws {
        let encoder = JSONEncoder(formatting: [.sortedKeys, .withoutEscapingSlashes])
        try StateFile(Self.path(in: dataDirectory)).write(encoder.encode(self))
    }
}
