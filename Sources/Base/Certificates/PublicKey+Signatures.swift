import CCipher

extension PublicKey {
    package enum Hash: Sendable {
        case sha256, sha384, sha512

        fileprivate var algorithm: OpaquePointer? {
            switch self {
            case .sha256: EVP_sha256()
            case .sha384: EVP_sha384()
            case .sha512: EVP_sha512()
            }
        }

        package func digest(of bytes: [UInt8]) -> [UInt8]? {
            var sum = [UInt8](repeating: 0, count: 64)
            var count: UInt32 = 0
            guard EVP_Digest(bytes, bytes.count, &sum, &count, algorithm, nil) == 1 else { return nil }
            return Array(sum.prefix(Int(count)))
        }
    }

    package enum Kind: Sendable, Equatable {
        case rsa(bits: Int)
        case ecdsa(bits: Int)
        case ed25519
        case other
    }

    package var kind: Kind {
        let bits = Int(EVP_PKEY_get_bits(handle))
        return switch EVP_PKEY_get_base_id(handle) {
        case EVP_PKEY_RSA: .rsa(bits: bits)
        case EVP_PKEY_EC: .ecdsa(bits: bits)
        case EVP_PKEY_ED25519: .ed25519
        default: .other
        }
    }

    /// Verifies a PKCS #1 v1.5, RSA-PSS, DER-encoded ECDSA or Ed25519 signature. Ed25519 ignores `hash`.
    package func verifies(
        _ signature: [UInt8], of message: [UInt8], hash: Hash = .sha256, usesPSS: Bool = false
    ) -> Bool {
        let context = EVP_MD_CTX_new()
        defer {
            EVP_MD_CTX_free(context)
            ERR_clear_error()
        }
        var options: OpaquePointer?
        return EVP_DigestVerifyInit(context, &options, kind == .ed25519 ? nil : hash.algorithm, nil, handle)
            == 1
            && (!usesPSS || EVP_PKEY_CTX_set_rsa_padding(options, RSA_PKCS1_PSS_PADDING) > 0)
            && EVP_DigestVerify(context, signature, signature.count, message, message.count) == 1
    }
}
