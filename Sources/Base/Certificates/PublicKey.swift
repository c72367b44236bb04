import CCipher
import Support

/// A public key of any type that libcrypto supports.
// Unchecked: the key is never changed after `init`, and libcrypto allows concurrent reads of a key.
package final class PublicKey: @unchecked Sendable {
    let handle: OpaquePointer

    /// - Parameter der: a SubjectPublicKeyInfo.
    package init(der: [UInt8]) throws(CryptoError) {
        guard let handle = Libcrypto.parse(der, { d2i_PUBKEY(nil, $0, $1) }) else {
            throw CryptoError("invalid public key")
        }
        self.handle = handle
    }

    package convenience init(pem: String) throws(CryptoError) {
        let key = Libcrypto.reading(pem) { PEM_read_bio_PUBKEY($0, nil, { _, _, _, _ in 0 }, nil) }
        defer { EVP_PKEY_free(key) }
        try self.init(der: key == nil ? [] : Libcrypto.der { i2d_PUBKEY(key, $0) })
    }

    deinit { EVP_PKEY_free(handle) }

    package var der: [UInt8] { Libcrypto.der { i2d_PUBKEY(handle, $0) } }

    /// The key's fingerprint as curl's `--pinnedpubkey` takes it.
    package var pin: String { "sha256//" + Base64.encode(Digest(of: der).bytes) }
}
