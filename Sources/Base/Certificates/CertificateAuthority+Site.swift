/// The CA that the clients of an enrolled site trust (docs/fleet/sites.md).
extension CertificateAuthority {
    /// The constraint on the reserved name marks the CA, so that `HTTPUpstreamClient` never trusts it for an upstream
    /// and the client script can tell it from other CAs.
    private static let siteConstraints =
        NameConstraint.privateNames.filter { !$0.description.hasPrefix("*.") }
        + [NameConstraint("site.edgenode.invalid")].compactMap(\.self)

    /// Returns the site's CA with the first of `known` that is an intact certificate for `key`, or else with a new one.
    /// - Parameters:
    ///   - names: the names that a new certificate permits, besides private addresses.
    ///   - extending: whether to replace a certificate that does not permit them all. Clients must then install the
    ///     CA again, because one name outside the constraints that they know invalidates a whole server certificate.
    package static func site(key: PrivateKey, known: [Certificate], names: [HostName], extending: Bool)
        throws(CryptoError) -> CertificateAuthority
    {
        let intact = known.filter { $0.isSigned(by: $0) }
        if let current = intact.compactMap({ try? CertificateAuthority($0, key: key) }).first,
            !extending || names.allSatisfy(current.permits)
        {
            return current
        }
        let base = try CertificateAuthority(key: key, permitting: siteConstraints)
        let added = Set(names).sorted().filter { !base.permits($0) }.compactMap { NameConstraint("\($0)") }
        return try CertificateAuthority(key: key, permitting: siteConstraints + added)
    }
}
