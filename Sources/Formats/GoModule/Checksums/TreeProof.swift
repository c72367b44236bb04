/// Builds and checks consistency proofs, which show that a transparency log's tree extends an older one (RFC
/// 6962, section 2.1.2).
enum TreeProof {
    /// Returns the complete subtrees whose hashes prove that a tree of `size` records extends the tree of its
    /// first `older` records. There is one list for each hash of the proof.
    ///
    /// - Precondition: 0 < older <= size.
    static func consistency(older: Int64, size: Int64) -> [[TreeNode]] {
        var proof: [[TreeNode]] = []
        var range = 0..<size
        while range.upperBound != older {
            let middle = range.lowerBound + split(Int64(range.count))
            if older <= middle {
                proof.append(TreeNode.covering(middle..<range.upperBound))
                range = range.lowerBound..<middle
            } else {
                proof.append(TreeNode.covering(range.lowerBound..<middle))
                range = middle..<range.upperBound
            }
        }
        if range.lowerBound > 0 { proof.append(TreeNode.covering(range)) }
        return proof.reversed()
    }

    /// The largest power of two below `count`, which must be above one.
    private static func split(_ count: Int64) -> Int64 { 1 << Int64(63 - (count - 1).leadingZeroBitCount) }
}
