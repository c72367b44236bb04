import Certificates
import FleetModel
import Gossip
import NodeTrust
import Support

/// Issues the certificates of a site whose CA key stays at the head office (docs/fleet/sites.md).
///
/// Nodes get server certificates, not a name-constrained intermediate CA. OpenSSL and Java let the holder of such a CA
/// certify a wildcard in the common name, and BoringSSL rejects address constraints.
struct SiteIssuer: Sendable {
    private let secret: String
    private let names: [HostName]

    /// Returns nil if the site's nodes issue their own certificates.
    init?(_ authority: SiteAuthority?, profile: SiteProfile) {
        guard let authority, authority.kind == .headOffice else { return nil }
        secret = authority.secret
        let assigned = profile.site.certificateNames.compactMap { HostName($0) }
        names = Set(assigned + HostName.remoteNames(in: profile.registryHosts)).sorted()
    }

    /// Changes with the key and with the names.
    var version: String {
        String(SiteToken.hash(of: "edgenode site certificate v1\n\(secret)\n\(names.listed)").prefix(16))
    }

    /// Blocks. The request cannot add a name or an address to the certificate.
    func issue(_ request: SiteCertificate.Request, networks: [SiteNetwork]) throws -> SiteCertificate {
        guard let server = try? PublicKey(der: Base64.decode(request.publicKey) ?? []) else {
            throw JoinRefusal.invalid("the public key is invalid")
        }
        let authority = try CertificateAuthority.site(
            key: try PrivateKey(seed: Base64URL.decode(secret) ?? []),
            known: Array(Certificate.all(pem: request.authority ?? "").prefix(1)), names: names,
            extending: request.extending)
        let hosts = Set(names.filter(authority.permits) + HostName.loopback + networks.flatMap(\.hosts))
        return SiteCertificate(
            version: version, certificate: try authority.issue(to: server, for: hosts.sorted()).pem,
            authority: authority.certificate.pem)
    }
}

extension EnrollmentService {
    func certificate(ofNode key: String, _ request: SiteCertificate.Request) async throws -> SiteCertificate {
        guard request.networks.count <= SiteCertificate.Request.networkLimit,
            request.publicKey.utf8.count <= 1024, (request.authority?.utf8.count ?? 0) <= 64 << 10
        else {
            throw JoinRefusal.invalid(
                "a request has at most \(SiteCertificate.Request.networkLimit) networks, a key of 1 KiB and a CA of 64 KiB"
            )
        }
        let (current, _) = try await baseProfile(ofNode: key, isApproved: true)
        guard let issuer = SiteIssuer(store.read { $0.authority(ofSite: current.site.id) }, profile: current)
        else { throw JoinRefusal.site("the nodes of this site issue their own certificates") }
        try await store.update { $0.recording(request.networks, ofNode: key, now: Self.now) }
        guard let networks = store.read({ $0.networks(ofNode: key) }) else {
            throw JoinRefusal.site("this node was removed from its site")
        }
        return try await StateFile.onThread { try issuer.issue(request, networks: networks) }
    }
}
