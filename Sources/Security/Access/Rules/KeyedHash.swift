import CSodium

/// BLAKE2b with a random key that lasts as long as the process (RFC 7693, section 2.5). It identifies a
/// secret in a table without storing the secret, and the table alone does not allow guesses to be tested.
package struct KeyedHash: Sendable {
    /// The hash of a secret and its context.
    package struct Value: Hashable, Sendable {
        fileprivate let bytes: [UInt8]
    }

    private static let byteCount = 32
    private let key: [UInt8]

    package init() {
        // Use the system's generator, because libsodium's needs an initialization that may fail.
        var generator = SystemRandomNumberGenerator()
        key = (0..<Self.byteCount).map { _ in UInt8.random(in: .min ... .max, using: &generator) }
    }

    /// Hashes the parts with length prefixes, so that different lists never produce the same input.
    package func callAsFunction(_ parts: String...) -> Value {
        var message: [UInt8] = []
        for part in parts {
            withUnsafeBytes(of: UInt64(part.utf8.count).littleEndian) { message.append(contentsOf: $0) }
            message.append(contentsOf: part.utf8)
        }
        var hash = [UInt8](repeating: 0, count: Self.byteCount)
        let result = crypto_generichash(
            &hash, hash.count, message, UInt64(message.count), key, key.count)
        precondition(result == 0, "BLAKE2b fails for lengths out of range only")
        return Value(bytes: hash)
    }
}
