import Certificates
import Glibc
import Support

/// The certificate for names that the head office got after the site's CA was created (docs/fleet/sites.md).
///
/// One name outside the constraints that a client knows invalidates a whole certificate. The new names therefore get a
/// certificate of their own, from the same CA key with wider constraints, and the main one stays valid for all clients.
extension TLSDirectory {
    /// The additional certificate, followed by the reissued CA.
    package var additionalFile: String { path + "/additional.crt" }

    package var additionalCertificate: Certificate? { certificates(in: additionalFile).first }

    /// The CA that clients should install, which is valid for both certificates.
    package var clientAuthority: Certificate? {
        certificates(in: additionalFile).dropFirst().first ?? authority
    }

    /// - Parameter chain: PEM, or nil to remove the certificate.
    package func useAdditionalCertificate(_ chain: String?) throws {
        if let chain { return try write(chain, to: additionalFile) }
        guard unlink(additionalFile) == 0 || errno == ENOENT else {
            throw CommandFailure(
                .cannotCreate, "cannot remove \(additionalFile): \(ErrorMessage.system(errno))")
        }
    }

    /// Issues the additional certificate with the shared CA's key, or removes it if the main one has all of `names`.
    package func issueAdditionalCertificate(for names: [HostName]) throws {
        guard let main = certificate, !names.allSatisfy(main.covers) else {
            return try useAdditionalCertificate(nil)
        }
        let current = certificates(in: additionalFile)
        let extended = try CertificateAuthority.site(
            key: try key(in: authorityKeyFile), known: Array(current.dropFirst()), names: names + main.hosts,
            extending: true)
        if let issued = current.first, current.last?.der == extended.certificate.der,
            issued.isSigned(by: extended.certificate), Set(issued.hosts) == Set(names)
        {
            return
        }
        let issued = try extended.issue(to: main.publicKey, for: names)
        try useAdditionalCertificate(issued.pem + extended.certificate.pem)
    }
}
