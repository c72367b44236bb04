import Certificates
import Gossip
import HTTPFront
import Support

/// The CA that certifies the names of registries inside dockerd's tunnels (docs/clients.md). A site's CA has a
/// key that is derived from the site's secret, so the certificate from any node of a site is valid for all of them.
/// A machine's CA is in its `DockerProxySettings`.
package struct RegistryAuthority: Sendable {
    /// A site's registries can have any name or address. Clients limit their trust by where they install the CA.
    private static let constraints = ["0.0.0.0/0", "::/0"].compactMap(NameConstraint.init)

    private let authority: CertificateAuthority
    /// The key of the registries' certificates.
    private let serverKey: PrivateKey

    /// Loads the site's CA. Returns nil unless the node is enrolled and has written its files. Blocks.
    package init?(_ directory: TLSDirectory) {
        guard let text = try? TextFile(directory.registryAuthorityFile).text else { return nil }
        self.init(pem: text)
    }

    /// Loads the machine's CA. Returns nil if it is damaged.
    package init?(_ settings: DockerProxySettings) {
        self.init(pem: settings.authorityCertificate + settings.authorityKey)
    }

    init?(pem text: String) {
        guard let key = try? PrivateKey(pem: text), let authority = Self.parse(text, key: key),
            let serverKey = try? PrivateKey()
        else { return nil }
        self.authority = authority
        self.serverKey = serverKey
    }

    /// Creates the CA's file, unless it is intact and belongs to this secret. Blocks.
    static func install(in directory: TLSDirectory, secret: ClusterSecret) throws {
        let key = try PrivateKey(seed: secret.keyedHash("edgenode registry CA v1", [], count: 32))
        let text = (try? TextFile(directory.registryAuthorityFile).text) ?? ""
        let current = try parse(text, key: key) ?? CertificateAuthority(key: key, permitting: constraints)
        try directory.write(current.certificate.pem + key.pem, to: directory.registryAuthorityFile)
    }

    private static func parse(_ text: String, key: PrivateKey) -> CertificateAuthority? {
        guard let certificate = Certificate.all(pem: text).first, certificate.isSigned(by: certificate)
        else { return nil }
        return try? CertificateAuthority(certificate, key: key)
    }

    /// The CA's certificate.
    package var pem: String { authority.certificate.pem }

    /// Issues a certificate that never expires.
    package func certificate(for host: HostName) throws -> TunnelCertificate {
        try TunnelCertificate(
            certificate: authority.issue(to: serverKey.publicKey, for: [host]).pem, key: serverKey.pem)
    }
}

extension TLSDirectory {
    /// The certificate of the `RegistryAuthority`, followed by its key.
    fileprivate var registryAuthorityFile: String { path + "/registry-ca.pem" }
}
