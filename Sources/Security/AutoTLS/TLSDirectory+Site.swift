import Certificates
import Glibc
import Gossip
import Support

/// The TLS files of a node at an enrolled site (docs/fleet/sites.md).
extension TLSDirectory {
    /// The key of the certificates of all nodes of a site.
    package static func siteServerKey(secret: ClusterSecret) throws -> PrivateKey {
        try PrivateKey(seed: secret.keyedHash("edgenode site server v1", [], count: 32))
    }

    /// Derives the keys of the server and of the shared CA from the site's secret, and creates that CA if it is missing
    /// or corrupt. `CertificateAuthority.site` explains the parameters.
    package func installSiteAuthority(secret: ClusterSecret, names: [HostName], extending: Bool) throws {
        let key = try PrivateKey(seed: secret.keyedHash("edgenode site CA v1", [], count: 32))
        let shared = try CertificateAuthority.site(
            key: key, known: certificates(in: authorityFile) + certificates(in: settings.certificateFile),
            names: names, extending: extending)
        try write(shared.certificate.pem, to: authorityFile)
        try write(try Self.siteServerKey(secret: secret).pem, to: settings.keyFile)
        try write(key.pem, to: authorityKeyFile)
        try RegistryAuthority.install(in: self, secret: secret)
    }

    /// Serves a certificate from the head office. The shared CA stays on disk unused, so that its clients work again
    /// if the site returns to it.
    /// - Parameters:
    ///   - certificate: PEM.
    ///   - root: PEM.
    package func useHeadOfficeCertificate(_ certificate: String, root: String) throws {
        try locked {
            try write(root, to: rootFile)
            try write(certificate + root, to: settings.certificateFile)
        }
    }

    /// Serves a certificate from the shared CA.
    package func useSharedAuthority(for hosts: [HostName]) throws {
        guard unlink(rootFile) == 0 || errno == ENOENT else {
            throw CommandFailure(.cannotCreate, "cannot remove \(rootFile): \(ErrorMessage.system(errno))")
        }
        try Issuer(self).renew(for: hosts)
    }
}
