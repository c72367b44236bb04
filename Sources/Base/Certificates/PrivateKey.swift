import CCipher
import Support

/// A private key. New keys are ECDSA keys on P-256, which every TLS client supports.
// Unchecked: the key is never changed after `init`, and libcrypto allows concurrent reads of a key.
package final class PrivateKey: @unchecked Sendable {
    let handle: OpaquePointer

    package init() throws(CryptoError) {
        guard let handle = crypto_generate_p256() else { throw CryptoError("failed to generate a key") }
        self.handle = handle
    }

    package init(pem: String) throws(CryptoError) {
        // The callback keeps libcrypto from asking for a passphrase.
        guard
            let handle = Libcrypto.reading(
                pem, { PEM_read_bio_PrivateKey($0, nil, { _, _, _, _ in 0 }, nil) })
        else {
            throw CryptoError("not an unencrypted PEM private key")
        }
        self.handle = handle
    }

    /// Derives a key from 32 secret bytes.
    package convenience init(seed: [UInt8]) throws(CryptoError) {
        guard seed.count == 32 else { throw CryptoError("the seed of a key must have 32 bytes") }
        // The scalar must be less than the order of the curve.
        let scalar = [seed[0] & 0x7f] + seed.dropFirst()
        let curve = DER.encode(DER.objectID, [0x2a, 0x86, 0x48, 0xce, 0x3d, 3, 1, 7])
        // An ECPrivateKey (RFC 5915).
        let der = DER.encode(
            DER.sequence,
            DER.encode(unsigned: [1]) + DER.encode(DER.octetString, scalar) + DER.encode(0xa0, curve))
        let label = "EC PRIVATE KEY"
        try self.init(pem: "-----BEGIN \(label)-----\n\(Base64.encode(der))\n-----END \(label)-----\n")
    }

    deinit { EVP_PKEY_free(handle) }

    package var pem: String { Libcrypto.text { PEM_write_bio_PrivateKey($0, handle, nil, nil, 0, nil, nil) } }

    /// Signs the SHA-256 hash of a message.
    package func sign(_ message: [UInt8]) throws(CryptoError) -> [UInt8] {
        let context = EVP_MD_CTX_new()
        defer { EVP_MD_CTX_free(context) }
        var count = Int(EVP_PKEY_get_size(handle))
        var signature = [UInt8](repeating: 0, count: count)
        guard EVP_DigestSignInit(context, nil, EVP_sha256(), nil, handle) == 1,
            EVP_DigestSign(context, &signature, &count, message, message.count) == 1
        else { throw CryptoError("failed to sign a message") }
        return Array(signature.prefix(count))
    }

    package var publicKey: PublicKey {
        get throws(CryptoError) { try PublicKey(der: Libcrypto.der { i2d_PUBKEY(handle, $0) }) }
    }
}
