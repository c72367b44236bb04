import CSodium

/// One-shot BLAKE2b hashing (RFC 7693).
package enum Blake2b {
    /// - Parameters:
    ///   - key: 0 to 64 bytes.
    ///   - count: the length of the hash in bytes, 1 to 64.
    package static func hash(_ input: [UInt8], key: [UInt8] = [], count: Int) -> [UInt8] {
        var output = [UInt8](repeating: 0, count: count)
        _ = crypto_generichash_blake2b(
            &output, count, input, UInt64(input.count), key.isEmpty ? nil : key, key.count)
        return output
    }

    /// Returns bytes from the system's random number generator.
    package static func random(_ count: Int) -> [UInt8] {
        precondition(Sodium.isReady, "the system gives no random numbers")
        return [UInt8](unsafeUninitializedCapacity: count) { buffer, initialized in
            buffer.baseAddress.map { randombytes_buf($0, count) }
            initialized = count
        }
    }
}
