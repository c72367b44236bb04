internal import CCipher

/// libcrypto's ChaCha20-Poly1305 (RFC 8439). It is about twice as fast as libsodium's on large messages, but costs
/// more for each call.
// Unchecked: a fetched cipher is immutable, and each call uses a context of its own.
struct BulkCipher: @unchecked Sendable {
    /// Shorter messages are left to libsodium, so an idle node never loads libcrypto's providers.
    private static let shortestMessage = 8 << 10
    private static let shared = EVP_CIPHER_fetch(nil, "ChaCha20-Poly1305", nil).map(BulkCipher.init)

    private let cipher: OpaquePointer

    /// Returns nil if the message is short, or if libcrypto is configured without this cipher.
    static func forMessage(of count: Int) -> BulkCipher? {
        count >= shortestMessage && count <= Int32.max ? shared : nil
    }

    /// Writes `count` encrypted bytes and the tag to `output`.
    /// - Returns: false if libcrypto is out of memory.
    func seal(
        _ input: UnsafePointer<UInt8>, count: Int, to output: UnsafeMutablePointer<UInt8>, key: [UInt8],
        nonce: [UInt8]
    ) -> Bool {
        guard let context = EVP_CIPHER_CTX_new() else { return false }
        defer { EVP_CIPHER_CTX_free(context) }
        var written: Int32 = 0
        return EVP_EncryptInit_ex(context, cipher, nil, key, nonce) == 1
            && EVP_EncryptUpdate(context, output, &written, input, Int32(count)) == 1
            && EVP_EncryptFinal_ex(context, output + count, &written) == 1
            && EVP_CIPHER_CTX_ctrl(context, EVP_CTRL_AEAD_GET_TAG, Int32(SealingKey.overhead), output + count)
                == 1
    }

    /// Decrypts `count` bytes that are followed by their tag.
    /// - Returns: false if authentication fails. The output must then be discarded.
    func open(
        _ input: UnsafePointer<UInt8>, count: Int, to output: UnsafeMutablePointer<UInt8>, key: [UInt8],
        nonce: [UInt8]
    ) -> Bool {
        guard let context = EVP_CIPHER_CTX_new() else { return false }
        defer { EVP_CIPHER_CTX_free(context) }
        var written: Int32 = 0
        let tag = UnsafeMutablePointer(mutating: input + count)
        return EVP_DecryptInit_ex(context, cipher, nil, key, nonce) == 1
            && EVP_CIPHER_CTX_ctrl(context, EVP_CTRL_AEAD_SET_TAG, Int32(SealingKey.overhead), tag) == 1
            && EVP_DecryptUpdate(context, output, &written, input, Int32(count)) == 1
            && EVP_DecryptFinal_ex(context, output + count, &written) == 1
    }
}
