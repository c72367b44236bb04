import Deflate
import Support

/// Some bytes as content-defined chunks, and content-defined groups of those (Sources/Formats/chunk-format.md).
struct ChunkTree: Sendable {
    /// A chunk or a group.
    struct Node: BitwiseCopyable, Sendable {
        /// The first 8 bytes of a SHA-256 hash, as a big-endian number.
        let hash: UInt64
        let start: UInt32
        let end: UInt32

        var range: Range<Int> { Int(start)..<Int(end) }
    }

    static let chunker = FastCDC(minimum: 128, average: 512, maximum: 4096)
    /// The number of chunks in a group. The last group may have fewer.
    static let groupSizes = 8...128
    /// A chunk ends a group if its hash is a multiple of this.
    private static let groupDivisor: UInt64 = 16

    let chunks: [Node]
    private(set) var groups: [(node: Node, chunks: Range<Int>)] = []

    /// - Parameter bytes: less than 4 GiB.
    init(of bytes: ArraySlice<UInt8>) {
        self.init(
            chunks: bytes.withUnsafeBytes { bytes in
                var (chunks, start) = ([Node](), 0)
                while start < bytes.count {
                    let end = start + Self.chunker.cut(.init(rebasing: bytes[start...]))
                    let hash = Self.hash(.init(rebasing: bytes[start..<end]))
                    chunks.append(Node(hash: hash, start: UInt32(start), end: UInt32(end)))
                    start = end
                }
                return chunks
            })
    }

    init(chunks: [Node]) {
        self.chunks = chunks
        var first = 0
        for (index, chunk) in chunks.enumerated() {
            let count = index + 1 - first
            let isBoundary = count >= Self.groupSizes.lowerBound && chunk.hash % Self.groupDivisor == 0
            guard isBoundary || count == Self.groupSizes.upperBound || index == chunks.count - 1 else {
                continue
            }
            let hash = chunks[first...index].map(\.hash.bigEndian).withUnsafeBytes(Self.hash)
            groups.append((Node(hash: hash, start: chunks[first].start, end: chunk.end), first..<index + 1))
            first = index + 1
        }
    }

    /// Returns the groups in order, with each of the selected ones replaced by its chunks.
    func nodes(splitting selected: [Bool]) -> [Node] {
        zip(groups, selected).flatMap { group, isSplit in isSplit ? chunks[group.chunks] : [group.node] }
    }

    private static func hash(_ bytes: UnsafeRawBufferPointer) -> UInt64 {
        var hasher = SHA256()
        hasher.update(bytes)
        return withUnsafeTemporaryAllocation(byteCount: SHA256.byteCount, alignment: 8) {
            hasher.finalize(into: $0)
            return $0.load(as: UInt64.self).bigEndian
        }
    }
}
