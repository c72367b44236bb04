import CCipher
import Support

/// A root CA with name constraints that issues server certificates (docs/access.md).
package struct CertificateAuthority: Sendable {
    /// All certificates are valid from 1970, for clients whose clock has been reset.
    private static let start = 0
    /// "No well-defined expiration date" (RFC 5280, section 4.1.2.5).
    package static let never = 253_402_300_799

    /// The common name of the issuer's own certificate, and of all that release 0.3.0 issued.
    package static let defaultSubject = "edgenode server"
    private static let namePrefix = "edgenode CA "

    package let certificate: Certificate
    private let key: PrivateKey

    package init(_ certificate: Certificate, key: PrivateKey) throws(CryptoError) {
        guard X509_check_private_key(certificate.handle, key.handle) == 1 else {
            throw CryptoError("the CA's key does not match its certificate")
        }
        (self.certificate, self.key) = (certificate, key)
    }

    /// Creates the CA's certificate. Its name depends only on the key, so it replaces an earlier one of the same key.
    /// - Parameter constraints: must include a DNS name and an address, or the other kind would be unconstrained.
    package init(key: PrivateKey, permitting constraints: [NameConstraint]) throws(CryptoError) {
        try self.init(key: key, permitting: constraints, namePrefix: Self.namePrefix)
    }

    /// Creates a CA that can certify one DNS name with its subdomains, and no usable address. Its name differs from
    /// those that `boringSSLAnchor` recognizes, so the constraint on addresses always applies.
    package init(key: PrivateKey, onlyFor host: HostName) throws(CryptoError) {
        let constraints = ["\(host)", "0.0.0.0"].compactMap(NameConstraint.init)
        try self.init(key: key, permitting: constraints, namePrefix: "edgenode members ")
    }

    private init(key: PrivateKey, permitting constraints: [NameConstraint], namePrefix: String)
        throws(CryptoError)
    {
        let publicKey = try key.publicKey
        let name = namePrefix + "\(Digest(of: publicKey.der))".suffix(12)
        let extensions = [
            (NID_basic_constraints, "critical,CA:TRUE,pathlen:0"),
            (NID_key_usage, "critical,keyCertSign,cRLSign"),
            (NID_ext_key_usage, "serverAuth"), (NID_subject_key_identifier, "hash"),
            (NID_name_constraints, "critical," + constraints.flatMap(\.entries).joined(separator: ",")),
        ]
        try self.init(
            try Self.sign(publicKey, as: name, until: Self.never, extensions, by: key, issuer: nil), key: key)
    }

    /// Returns a built-in CA's certificate as a trust anchor for BoringSSL, which rejects any certificate for an IP address
    /// under address constraints. The constraints on DNS names stay. Returns nil for another CA's certificate.
    package static func boringSSLAnchor(_ der: [UInt8]) -> [UInt8]? {
        guard der.contains(Array(namePrefix.utf8)), let certificate = try? Certificate(der: der),
            crypto_remove_address_constraints(certificate.handle) == 1
        else { return nil }
        return certificate.der
    }

    /// Whether the name constraints allow a host. One forbidden name would invalidate a whole certificate.
    package func permits(_ host: HostName) -> Bool {
        (try? issue(to: key.publicKey, for: [host]).verify(roots: [certificate], at: nil)) != nil
    }

    /// - Parameters:
    ///   - end: seconds since 1970.
    ///   - attachment: see `Certificate.attachment`.
    package func issue(
        to server: PublicKey, for hosts: [HostName], until end: Int = never, subject: String = defaultSubject,
        attachment: [UInt8]? = nil
    ) throws(CryptoError)
        -> Certificate
    {
        let extensions = [
            (NID_basic_constraints, "critical,CA:FALSE"), (NID_key_usage, "critical,digitalSignature"),
            (NID_ext_key_usage, "serverAuth"), (NID_subject_key_identifier, "hash"),
            (NID_authority_key_identifier, "keyid"),
            (
                NID_subject_alt_name,
                hosts.map { "\($0.isAddress ? "IP" : "DNS"):\($0)" }.joined(separator: ",")
            ),
        ]
        return try Self.sign(
            server, as: subject, until: end, extensions, by: key,
            issuer: certificate, attachment: attachment)
    }

    private static func sign(
        _ subject: PublicKey, as name: String, until end: Int, _ extensions: [(nid: Int32, value: String)],
        by key: PrivateKey,
        issuer: Certificate?, attachment: [UInt8]? = nil
    ) throws(CryptoError) -> Certificate {
        guard let handle = X509_new() else { throw CryptoError("out of memory") }
        let certificate = Certificate(handle)
        let serial = BN_new()
        defer { BN_free(serial) }
        guard X509_set_version(handle, 2) == 1, BN_rand(serial, 127, 0, 0) == 1,
            BN_to_ASN1_INTEGER(serial, X509_get_serialNumber(handle)) != nil,
            X509_NAME_add_entry_by_txt(X509_get_subject_name(handle), "CN", MBSTRING_UTF8, name, -1, -1, 0)
                == 1,
            X509_set_issuer_name(handle, X509_get_subject_name(issuer?.handle ?? handle)) == 1,
            ASN1_TIME_set(X509_getm_notBefore(handle), start) != nil,
            ASN1_TIME_set(X509_getm_notAfter(handle), end) != nil,
            X509_set_pubkey(handle, subject.handle) == 1
        else { throw CryptoError("failed to create a certificate") }
        var context = X509V3_CTX()
        X509V3_set_ctx(&context, issuer?.handle ?? handle, handle, nil, nil, 0)
        for (nid, value) in extensions {
            guard let item = X509V3_EXT_conf_nid(nil, &context, nid, value) else {
                throw CryptoError("invalid certificate extension \(value)")
            }
            defer { X509_EXTENSION_free(item) }
            guard X509_add_ext(handle, item, -1) == 1 else { throw CryptoError("out of memory") }
        }
        if let attachment { try certificate.attach(attachment) }
        guard X509_sign(handle, key.handle, EVP_sha256()) > 0 else {
            throw CryptoError("failed to sign a certificate")
        }
        return try Certificate(der: certificate.der)
    }
}
