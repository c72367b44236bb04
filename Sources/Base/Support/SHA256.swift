import CSHA

/// An incremental SHA-256 hasher (FIPS 180-4). Copies are independent.
public struct SHA256: Sendable {
    /// The size of a hash in bytes.
    public static let byteCount = 32

    private var state = SHA256_CTX()

    public init() { SHA256_Init(&state) }

    /// Continues a hash whose first `count` bytes have led to `chainingValue`.
    /// - Precondition: `count` is a multiple of the block size, 64.
    init(resuming chainingValue: [UInt8], after count: Int64) {
        precondition(chainingValue.count == Self.byteCount && count % 64 == 0, "a hash resumes at a block")
        self.init()
        withUnsafeMutableBytes(of: &state.h) { words in
            words.copyBytes(from: chainingValue)
            Self.convertByteOrder(words)
        }
        let bits = UInt64(count) << 3
        state.Nl = UInt32(truncatingIfNeeded: bits)
        state.Nh = UInt32(bits >> 32)
    }

    /// The intermediate hash value after the last complete block, as big-endian words.
    package var chainingValue: [UInt8] {
        var bytes = withUnsafeBytes(of: state.h) { Array($0) }
        bytes.withUnsafeMutableBytes { Self.convertByteOrder($0) }
        return bytes
    }

    private static func convertByteOrder(_ words: UnsafeMutableRawBufferPointer) {
        for offset in stride(from: 0, to: words.count, by: 4) {
            let word = words.loadUnaligned(fromByteOffset: offset, as: UInt32.self)
            words.storeBytes(of: word.bigEndian, toByteOffset: offset, as: UInt32.self)
        }
    }

    public mutating func update(_ bytes: UnsafeRawBufferPointer) {
        SHA256_Update(&state, bytes.baseAddress, bytes.count)
    }

    public mutating func update(_ bytes: [UInt8]) { bytes.withUnsafeBytes { update($0) } }

    /// Returns the hash of the input so far. The hasher can still be updated afterwards.
    public func finalize() -> [UInt8] {
        [UInt8](unsafeUninitializedCapacity: Self.byteCount) { buffer, count in
            finalize(into: UnsafeMutableRawBufferPointer(buffer))
            count = Self.byteCount
        }
    }

    /// Like `finalize()`, without allocating.
    package func finalize(into output: UnsafeMutableRawBufferPointer) {
        precondition(output.count >= Self.byteCount, "the output has room for a hash")
        var state = state
        SHA256_Final(output.assumingMemoryBound(to: UInt8.self).baseAddress, &state)
    }

    /// The hash of `bytes`.
    public static func hash(_ bytes: [UInt8]) -> [UInt8] {
        var hash = SHA256()
        hash.update(bytes)
        return hash.finalize()
    }
}

/// An incremental SHA-512 hasher (FIPS 180-4) that works like `SHA256`.
struct SHA512: Sendable {
    static let byteCount = 64

    private var state = SHA512_CTX()

    init() { SHA512_Init(&state) }

    mutating func update(_ bytes: UnsafeRawBufferPointer) {
        SHA512_Update(&state, bytes.baseAddress, bytes.count)
    }

    func finalize() -> [UInt8] {
        var state = state
        return [UInt8](unsafeUninitializedCapacity: Self.byteCount) { buffer, count in
            SHA512_Final(buffer.baseAddress, &state)
            count = Self.byteCount
        }
    }
}
