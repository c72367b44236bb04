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
    package var authorityCertificate: String
    /// The key of the machine's CA, as PEM. It is made on the machine, and replaced together with the node's key.
    package let authorityKey: String
    /// The URL of an HTTPS proxy that reaches the registries as dockerd did before, or nil to connect directly.
    package var earlierProxy: String?
    /// The user's CAs from `/etc/docker/certs.d`, as PEM, by registry as it appears in image names.
    package var registryAuthorities: [String: String] = [:]

    /// Creates a new secret and a new CA.
    package init(permitting hosts: [HostName]) throws {
        secret = Hex.encode(Blake2b.random(32))
        authorityKey = try PrivateKey().pem
        authorityCertificate = ""
        try permit(hosts)
    }

    /// Replaces the CA's certificate with one that has the same key and name, and permits only these hosts.
    package mutating func permit(_ hosts: [HostName]) throws {
        let key = try PrivateKey(pem: authorityKey)
        authorityCertificate = try CertificateAuthority(key: key, permitting: NameConstraint.only(hosts))
            .certificate.pem
    }

    /// Returns whether `authorityKey` is the key of a CA's certificate in PEM.
    package func isKey(of certificate: String) -> Bool {
        RegistryAuthority(pem: certificate + authorityKey) != nil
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
