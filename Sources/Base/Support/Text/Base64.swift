import CSodium

/// Strict Base64 with padding (RFC 4648, section 4). Only the canonical encoding is accepted.
package enum Base64 {
    private static let variant = sodium_base64_VARIANT_ORIGINAL

    package static func encode(_ bytes: some Collection<UInt8>) -> String {
        let bytes = Array(bytes)
        // The length includes the terminating NUL.
        var text = [UInt8](repeating: 0, count: sodium_base64_encoded_len(bytes.count, variant))
        sodium_bin2base64(&text, text.count, bytes, bytes.count, variant)
        return String(decoding: text.dropLast(), as: UTF8.self)
    }

    /// Decodes `text`. Returns nil for an invalid character, a wrong length, missing padding or nonzero
    /// trailing bits.
    package static func decode(_ text: some StringProtocol) -> [UInt8]? {
        let text = Array(text.utf8)
        var bytes = [UInt8](repeating: 0, count: text.count / 4 * 3)
        var count = 0
        // libsodium 1.0.18 decodes bytes above 127 as "/".
        guard text.allSatisfy({ $0 < 0x80 }),
            sodium_base642bin(&bytes, bytes.count, text, text.count, nil, &count, nil, variant) == 0
        else { return nil }
        bytes.removeLast(bytes.count - count)
        return bytes
    }
}
