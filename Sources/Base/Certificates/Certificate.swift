import CCipher
import Support

/// An X.509 certificate.
// Unchecked: the certificate is never changed after `init`, and libcrypto locks the caches that it fills while reading.
package final class Certificate: @unchecked Sendable {
    let handle: OpaquePointer

    /// Takes ownership.
    init(_ handle: OpaquePointer) { self.handle = handle }

    package convenience init(der: [UInt8]) throws(CryptoError) {
        guard let handle = Libcrypto.parse(der, { d2i_X509(nil, $0, $1) }) else {
            throw CryptoError("invalid certificate")
        }
        self.init(handle)
    }

    /// Returns the certificates of a PEM text, up to the first invalid one.
    package static func all(pem: String) -> [Certificate] {
        Libcrypto.reading(pem) { bio in
            var all: [Certificate] = []
            while let handle = PEM_read_bio_X509(bio, nil, { _, _, _, _ in 0 }, nil) {
                all.append(Certificate(handle))
            }
            return all
        }
    }

    deinit { X509_free(handle) }

    package var der: [UInt8] { Libcrypto.der { i2d_X509(handle, $0) } }
    package var pem: String { Libcrypto.text { PEM_write_bio_X509($0, handle) } }
    package var fingerprint: Digest { Digest(of: der) }

    /// The name under which OpenSSL looks for the certificate in a directory, without the suffix.
    package var subjectHash: String {
        String(String(X509_subject_name_hash(handle) | 1 << 32, radix: 16).suffix(8))
    }

    /// The subject's first common name.
    package var commonName: String? {
        let subject = X509_get_subject_name(handle)
        guard
            let entry = X509_NAME_get_entry(subject, X509_NAME_get_index_by_NID(subject, NID_commonName, -1))
        else { return nil }
        return String(decoding: Libcrypto.bytes(of: X509_NAME_ENTRY_get_data(entry)), as: UTF8.self)
    }

    package var publicKey: PublicKey {
        get throws(CryptoError) {
            try PublicKey(der: Libcrypto.der { i2d_X509_PUBKEY(X509_get_X509_PUBKEY(handle), $0) })
        }
    }

    /// Seconds since 1970.
    package var expiry: Int {
        var time = tm()
        return ASN1_TIME_to_tm(X509_get0_notAfter(handle), &time) == 1 ? timegm(&time) : 0
    }

    /// The DNS names and addresses that the certificate is valid for, without wildcards.
    package var hosts: [HostName] {
        alternativeNames.compactMap { type, bytes in
            type == GEN_IPADD
                ? HostName(address: bytes)
                : type == GEN_DNS ? HostName(String(decoding: bytes, as: UTF8.self)) : nil
        }
    }

    /// Whether the certificate is valid for a host, also by a wildcard.
    package func covers(_ host: HostName) -> Bool {
        host.isAddress
            ? hosts.contains(host)
            : X509_check_host(handle, host.description, 0, UInt32(X509_CHECK_FLAG_NEVER_CHECK_SUBJECT), nil)
                == 1
    }

    var alternativeNames: [(type: Int32, bytes: [UInt8])] {
        guard let names = X509_get_ext_d2i(handle, NID_subject_alt_name, nil, nil).map(OpaquePointer.init)
        else { return [] }
        defer { GENERAL_NAMES_free(names) }
        return (0..<crypto_names_count(names)).compactMap { index in
            var type: Int32 = 0
            let value = GENERAL_NAME_get0_value(crypto_name_at(names, index), &type)
            guard [GEN_DNS, GEN_IPADD, GEN_EMAIL, GEN_URI].contains(type) else { return nil }
            return (type, Libcrypto.bytes(of: value?.assumingMemoryBound(to: ASN1_STRING.self)))
        }
    }

    /// Checks only the signature, which `verify` skips for a root.
    package func isSigned(by issuer: Certificate) -> Bool {
        defer { ERR_clear_error() }
        guard let key = X509_get0_pubkey(issuer.handle) else { return false }
        return X509_verify(handle, key) == 1
    }

    /// Checks that a chain leads from this certificate to one of `roots`, and that it obeys their name constraints.
    /// - Parameter time: seconds since 1970, or nil to ignore the validity periods.
    package func verify(roots: [Certificate], intermediates: [Certificate] = [], at time: Int?)
        throws(CryptoError)
    {
        let (store, context, chain) = (X509_STORE_new(), X509_STORE_CTX_new(), crypto_certificates_new())
        defer {
            X509_STORE_CTX_free(context)
            crypto_certificates_free(chain)
            X509_STORE_free(store)
        }
        for root in roots { X509_STORE_add_cert(store, root.handle) }
        for certificate in intermediates { crypto_certificates_push(chain, certificate.handle) }
        guard X509_STORE_CTX_init(context, store, handle, chain) == 1 else {
            throw CryptoError("out of memory")
        }
        if let time {
            X509_STORE_CTX_set_time(context, 0, time)
        } else {
            X509_STORE_CTX_set_flags(context, UInt(X509_V_FLAG_NO_CHECK_TIME))
        }
        guard withExtendedLifetime(intermediates, { X509_verify_cert(context) }) == 1 else {
            throw CryptoError(
                String(cString: X509_verify_cert_error_string(Int(X509_STORE_CTX_get_error(context)))))
        }
    }
}
