/// Decides for which missing groups of a part the hashes of their chunks are likely to save more than they cost.
enum SplitPlan {
    /// - Parameters:
    ///   - held: for each group, whether the receiver has it.
    ///   - hits: for each sample, whether the receiver has that chunk.
    ///   - width: the bytes of a chunk's hash.
    static func groups(of list: PartList, held: [Bool], hits: [Bool], width: Int) -> [Bool] {
        let spacing = PartList.sampleSpacing
        // The cost of splitting a group, as a share of its compressed size.
        let chunkCount = Double(list.length) / Double(ChunkTree.chunker.average)
        let cost = chunkCount * Double(width) / Double(max(1, list.packedLength))
        let sampled = hits.indices.filter { !held[$0 * spacing] }
        let heldShare = Double(held.count { $0 }) / Double(held.count)
        let hitShare = Double(sampled.count { hits[$0] }) / Double(max(1, sampled.count))
        if hitShare > cost || cost * (1 - heldShare) < heldShare / 20 { return held.map { !$0 } }
        // Changes are local, so a group next to a match probably has matches too.
        return held.indices.map { group in
            guard !held[group], cost < 0.25 else { return false }
            let sample = group / spacing
            return held[max(0, group - 2)...min(held.count - 1, group + 2)].contains(true)
                || hits[sample...min(hits.count - 1, sample + 1)].contains(true)
        }
    }
}
