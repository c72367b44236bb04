import Certificates
import Gossip
import Support

/// The CA that the nodes of an enrolled site share (docs/reference/joining.md).
extension TLSDirectory {
    /// The constraint on the reserved name marks the CA, so that `HTTPUpstreamClient` never trusts it for an upstream.
    private static let siteConstraints =
        NameConstraint.privateNames.filter { !$0.description.hasPrefix("*.") }
        + [NameConstraint("site.edgenode.invalid")].compactMap(\.self)

    /// Derives the keys of the CA and of the server from the site's secret, and creates the CA if it is missing.
    /// - Parameters:
    ///   - names: the names that a new CA permits, besides private addresses.
    ///   - extending: whether to replace a CA that does not permit them all. Clients must then install it again,
    ///     because one name outside the constraints that they know invalidates the whole certificate.
    package func installSiteAuthority(secret: ClusterSecret, names: [HostName], extending: Bool) throws {
        let key = try Self.key("edgenode site CA v1", from: secret)
        let current = authority.flatMap { try? CertificateAuthority($0, key: key) }
        if current.map({ extending && !names.allSatisfy($0.permits) }) ?? true {
            let base = try CertificateAuthority(key: key, permitting: Self.siteConstraints)
            let added = Set(names).sorted().filter { !base.permits($0) }.compactMap {
                NameConstraint("\($0)")
            }
            let created = try CertificateAuthority(key: key, permitting: Self.siteConstraints + added)
            try write(created.certificate.pem, to: authorityFile)
        }
        try write(try Self.key("edgenode site server v1", from: secret).pem, to: settings.keyFile)
        try write(key.pem, to: authorityKeyFile)
    }

    /// Encodes a derived P-256 scalar as an ECPrivateKey (RFC 5915).
    private static func key(_ domain: String, from secret: ClusterSecret) throws -> PrivateKey {
        var scalar = secret.keyedHash(domain, [], count: 32)
        // The scalar must be less than the order of the curve.
        scalar[0] &= 0x7f
        let curve = DER.encode(DER.objectID, [0x2a, 0x86, 0x48, 0xce, 0x3d, 3, 1, 7])
        let der = DER.encode(
            DER.sequence,
            DER.encode(unsigned: [1]) + DER.encode(DER.octetString, scalar) + DER.encode(0xa0, curve))
        let label = "EC PRIVATE KEY"
        return try PrivateKey(
            pem: "-----BEGIN \(label)-----\n\(Base64.encode(der))\n-----END \(label)-----\n")
    }
}
