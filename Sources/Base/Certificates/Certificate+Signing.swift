import CCipher

/// What the verification of code signatures needs from a certificate.
extension Certificate {
    /// The URIs and e-mail addresses among the alternative names.
    package var identities: [String] {
        alternativeNames.filter { [GEN_URI, GEN_EMAIL].contains($0.type) }.map {
            String(decoding: $0.bytes, as: UTF8.self)
        }
    }

    package var isSelfSigned: Bool { X509_get_extension_flags(handle) & UInt32(EXFLAG_SS) != 0 }

    package var allowsCodeSigning: Bool {
        X509_get_extension_flags(handle) & UInt32(EXFLAG_XKUSAGE) != 0
            && X509_get_extended_key_usage(handle) & UInt32(XKU_CODE_SIGN) != 0
    }

    /// Returns the value of the extension with a dotted object ID.
    package func extensionValue(_ id: String) -> [UInt8]? {
        index(ofExtension: id).map { Libcrypto.bytes(of: X509_EXTENSION_get_data(X509_get_ext(handle, $0))) }
    }

    /// Returns the signed part of the certificate as it would be without an extension.
    package func signedPart(without id: String) -> [UInt8] {
        guard let index = index(ofExtension: id), let copy = X509_dup(handle) else { return [] }
        defer { X509_free(copy) }
        X509_EXTENSION_free(X509_delete_ext(copy, index))
        return Libcrypto.der { i2d_re_X509_tbs(copy, $0) }
    }

    private func index(ofExtension id: String) -> Int32? {
        let object = OBJ_txt2obj(id, 1)
        defer { ASN1_OBJECT_free(object) }
        let index = X509_get_ext_by_OBJ(handle, object, -1)
        return index < 0 ? nil : index
    }
}
