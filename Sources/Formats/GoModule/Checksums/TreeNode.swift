/// A complete subtree of a transparency log: the hash over records `number << level` up to, not including,
/// `(number + 1) << level` (RFC 6962, section 2.1).
struct TreeNode: Hashable {
    let level: Int
    let number: Int64

    init(level: Int, number: Int64) {
        self.level = level
        self.number = number
    }

    /// The first hash of a tile; nil for a tile of records.
    init?(firstOf tile: Tile) {
        guard let level = tile.level else { return nil }
        self.init(level: level * tile.height, number: tile.number << Int64(tile.height))
    }

    /// Returns the fewest complete subtrees that cover the records in `range`, from left to right.
    ///
    /// - Precondition: the range starts where a subtree as large as the whole range could start.
    static func covering(_ range: Range<Int64>) -> [TreeNode] {
        var nodes: [TreeNode] = []
        var start = range.lowerBound
        while start < range.upperBound {
            let level = 63 - (range.upperBound - start).leadingZeroBitCount
            nodes.append(TreeNode(level: level, number: start >> Int64(level)))
            start += 1 << Int64(level)
        }
        return nodes
    }

    /// The complete subtrees that the tree of `size` records is made of.
    static func peaks(of size: Int64) -> [TreeNode] { covering(0..<size) }

    /// Computes the hash of a tree from the hashes of its peaks, in the order of `covering`.
    static func fold(_ hashes: some BidirectionalCollection<TreeHash>) -> TreeHash {
        guard var hash = hashes.last else { return .empty }
        for left in hashes.dropLast().reversed() { hash = .node(left, hash) }
        return hash
    }
}
