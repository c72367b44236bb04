import CSodium

/// The 32-byte secret shared by all nodes of a cluster, which keys inventory IDs, datagrams and the first
/// handshake message. It lets a node reject outsiders early, but knowing it does not grant membership.
public final class ClusterSecret: Sendable {
    public static let byteCount = 32
    /// The first bytes of the secrets that releases after 0.6.0 generate. One in 2^32 earlier secrets also has them.
    package static let mark = Array("en07".utf8)
    private let secret: SecretBytes

    /// Generates a secret with the system's random number generator.
    /// - Throws: `NodeKeyError.noMemory`.
    public static func generate() throws -> ClusterSecret {
        ClusterSecret(
            try SecretBytes(count: byteCount) { pointer in
                randombytes_buf(pointer, byteCount)
                pointer.update(from: mark, count: mark.count)
            })
    }

    /// Whether the secret is from after release 0.6.0. Every member learns that together with the secret.
    package var isMarked: Bool { withBytes { $0.starts(with: Self.mark) } }

    /// - Throws: `NodeKeyError.noMemory`.
    /// - Returns: nil unless there are `byteCount` bytes.
    package convenience init?(bytes: some Collection<UInt8>) throws {
        guard bytes.count == Self.byteCount else { return nil }
        self.init(
            try SecretBytes(count: Self.byteCount) { pointer in
                for (index, byte) in bytes.enumerated() { pointer[index] = byte }
            })
    }

    private init(_ secret: SecretBytes) { self.secret = secret }

    /// Calls `body` with the secret bytes. Only for the secret's file and for invitations.
    package func withBytes<Result>(_ body: (UnsafeBufferPointer<UInt8>) throws -> Result) rethrows -> Result {
        try secret.withBytes { try body(UnsafeBufferPointer(start: $0, count: Self.byteCount)) }
    }

    /// Returns a BLAKE2b hash of `count` bytes (1 to 64), keyed with the secret, over the concatenation of
    /// the domain and the parts. Parts of variable length must be self-delimiting.
    package func keyedHash(_ domain: String, _ parts: [[UInt8]], count: Int) -> [UInt8] {
        let input = parts.reduce(into: Array(domain.utf8)) { $0 += $1 }
        var output = [UInt8](repeating: 0, count: count)
        secret.withBytes {
            _ = crypto_generichash_blake2b(&output, count, input, UInt64(input.count), $0, Self.byteCount)
        }
        return output
    }

    /// The first eight bytes of a keyed hash, as a little-endian number.
    package func keyedNumber(_ domain: String, _ parts: [[UInt8]]) -> UInt64 {
        keyedHash(domain, parts, count: 8).reversed().reduce(0) { $0 << 8 | UInt64($1) }
    }

    /// Returns the tag that identifies a node in datagrams.
    package func tag(of node: NodeID) -> NodeTag {
        NodeTag(rawValue: keyedNumber("edgenode node tag v1", [node.bytes]))
    }
}
