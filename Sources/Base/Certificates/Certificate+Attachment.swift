import CCipher
import Support

/// A non-critical extension with an OCTET STRING that only edgenode reads.
extension Certificate {
    /// An object ID that is derived from a UUID (RFC 4122), and so needs no registration.
    private static let attachmentID = "2.25.56179784470217153569846979689764597471"

    package var attachment: [UInt8]? {
        guard let der = extensionValue(Self.attachmentID),
            let parsed = Libcrypto.parse(der, { OpaquePointer(d2i_ASN1_OCTET_STRING(nil, $0, $1)) })
        else { return nil }
        let string = UnsafeMutablePointer<ASN1_OCTET_STRING>(parsed)
        defer { ASN1_OCTET_STRING_free(string) }
        return Libcrypto.bytes(of: string)
    }

    /// Must be called before the certificate is signed.
    func attach(_ bytes: [UInt8]) throws(CryptoError) {
        let value = "DER:" + Hex.encode(DER.encode(DER.octetString, bytes))
        guard let item = X509V3_EXT_nconf(nil, nil, Self.attachmentID, value) else {
            throw CryptoError("failed to create a certificate extension")
        }
        defer { X509_EXTENSION_free(item) }
        guard X509_add_ext(handle, item, -1) == 1 else { throw CryptoError("out of memory") }
    }
}
