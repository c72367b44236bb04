import ChunkStore
import LayerDelta

/// How much disk space a delta needs while it is applied.
extension DeltaContext {
    /// The assumed size of a base's temporary files, as a multiple of its own size, if the base is not read.
    private static let expansion: Int64 = 3

    /// Estimates the bytes of the temporary files of a delta from one base.
    func temporaryBytes(of base: BaseCandidate, for target: TargetLayer) async -> Int64 {
        let size = await expandedSize(of: base)
        // The rest is for the delta and its uncompressed sections.
        return size + size / 16 + target.size / 8
    }

    /// Leaves out the bases that the disk has no room for even after eviction, because a delta from the best base alone
    /// is better than none.
    func affordable(_ bases: [BaseCandidate], for target: TargetLayer) async -> [BaseCandidate] {
        guard bases.count > 1, let first = bases.first, let limit = try? await store.diskLimit() else {
            return bases
        }
        let generous = bases.reduce(2 * target.size) { $0 + 2 * Self.expansion * min($1.size, 1 << 40) }
        guard limit - store.usedBytes < generous, let pinned = try? await store.pinnedBytes() else {
            return bases
        }
        var room = limit - pinned - target.size - (await temporaryBytes(of: first, for: target))
        var kept = [first]
        for base in bases.dropFirst() {
            // A base that is in use cannot be evicted, so its own size counts too.
            let size = min(base.size, 1 << 40)
            let needed = size + (base.rank == .likely ? await expandedSize(of: base) : Self.expansion * size)
            guard needed <= room else { continue }
            kept.append(base)
            // The sender uses all likely bases, but few of the others.
            if base.rank == .likely { room -= needed }
        }
        return kept
    }

    private func expandedSize(of base: BaseCandidate) async -> Int64 {
        guard let layer = try? await open(base.name.digest),
            let size = try? await store.environment.pool.run({ try layer.estimateExpandedSize() })
        else { return Self.expansion * min(base.size, 1 << 40) }
        return size
    }
}
