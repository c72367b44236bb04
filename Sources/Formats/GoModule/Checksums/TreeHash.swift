import Support

/// A hash in a transparency log's tree: SHA-256 with a prefix that distinguishes leaves from inner nodes (RFC
/// 6962, section 2.1).
public struct TreeHash: Hashable, Sendable, CustomStringConvertible {
    public static let byteCount = 32

    /// Exactly `byteCount` bytes.
    public let bytes: [UInt8]

    /// Nil unless there are exactly `byteCount` bytes.
    public init?(_ bytes: some Collection<UInt8>) {
        guard bytes.count == Self.byteCount else { return nil }
        self.bytes = Array(bytes)
    }

    /// Parses the base64 form of tree heads.
    public init?(base64 text: some StringProtocol) {
        guard let bytes = Base64.decode(text), bytes.count == Self.byteCount else { return nil }
        self.bytes = bytes
    }

    private init(hash: [UInt8]) { bytes = hash }

    /// The hash of the tree without records.
    public static let empty = TreeHash(hash: SHA256.hash([]))

    /// The hash of a record as a leaf.
    public static func leaf(_ record: some Collection<UInt8>) -> TreeHash {
        var hash = SHA256()
        hash.update([0])
        hash.update(Array(record))
        return TreeHash(hash: hash.finalize())
    }

    /// The hash of the node over two subtrees.
    public static func node(_ left: TreeHash, _ right: TreeHash) -> TreeHash {
        root(of: (left.bytes + right.bytes)[...])
    }

    /// The hash of the subtree over a run of adjacent hashes, whose count is a power of two.
    static func root(of run: ArraySlice<UInt8>) -> TreeHash {
        var level = Array(run)
        var start = SHA256()
        start.update([1])
        // Each level overwrites the first half of the one below it.
        level.withUnsafeMutableBytes { level in
            var size = level.count
            while size > byteCount {
                for offset in stride(from: 0, to: size, by: 2 * byteCount) {
                    var hash = start
                    hash.update(UnsafeRawBufferPointer(rebasing: level[offset..<offset + 2 * byteCount]))
                    hash.finalize(into: UnsafeMutableRawBufferPointer(rebasing: level[(offset / 2)...]))
                }
                size /= 2
            }
        }
        return TreeHash(hash: Array(level.prefix(byteCount)))
    }

    /// The base64 form, as tree heads are written.
    public var description: String { Base64.encode(bytes) }
}
