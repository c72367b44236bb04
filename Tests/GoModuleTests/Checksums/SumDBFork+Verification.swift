import GoModule

extension SumDBFork {
    /// Whether the report proves the fork without further requests, given that both notes are signed: the
    /// newer tree contains `found` where the older one has a different hash.
    var isVerified: Bool {
        guard found != older.head.hash else { return false }
        let roots = Self.roots(older: older.size, hash: found, size: newer.size, proof: proof)
        return roots?.older == found && roots?.newer == newer.head.hash
    }

    /// Computes the root hashes of the older and the newer tree from a proof. Returns nil if the proof has
    /// the wrong length.
    ///
    /// - Parameter hash: the hash of the older tree. The proof omits it if that tree is a complete subtree.
    private static func roots(
        older: Int64, hash: TreeHash, size: Int64, proof: [TreeHash]
    ) -> (older: TreeHash, newer: TreeHash)? {
        guard older > 0, older <= size else { return nil }
        var olderIsLeft: [Bool] = []
        var range = 0..<size
        while range.upperBound != older {
            let middle = range.lowerBound + 1 << (63 - (range.count - 1).leadingZeroBitCount)
            olderIsLeft.append(older <= middle)
            range = older <= middle ? range.lowerBound..<middle : middle..<range.upperBound
        }
        var rest = proof[...]
        guard let start = range.lowerBound == 0 ? hash : rest.popFirst(), rest.count == olderIsLeft.count
        else {
            return nil
        }
        var roots = (older: start, newer: start)
        for (isLeft, sibling) in zip(olderIsLeft.reversed(), rest) {
            if isLeft {
                roots.newer = .node(roots.newer, sibling)
            } else {
                roots = (.node(sibling, roots.older), .node(sibling, roots.newer))
            }
        }
        return roots
    }
}
