import ChunkStore
import LayerDelta
import OCI
import PullThrough
import RegistryCore
import Support

/// What a site's rollouts need to know about the deltas of their layers.
extension DeltaService {
    /// Estimates the disk space that the deltas of some missing layers take while they are applied.
    package func temporaryBytes(for layers: [(name: ReferenceName, digest: Digest, size: Int64)]) async
        -> Int64
    {
        guard sender.isEnabled else { return 0 }
        var total: Int64 = 0
        for layer in layers.sorted(by: { $0.size > $1.size }).prefix(context.limits.jobs) {
            guard layer.size >= TargetLayer.smallest, let repository = RepositoryKey(layer.name.text)?.value
            else { continue }
            let target = TargetLayer(name: LayerName(repository, layer.digest), size: layer.size)
            // Further bases are offered only if they fit.
            guard let base = await likelyBase(of: target) else { continue }
            total += await context.temporaryBytes(of: base, for: target)
        }
        return total
    }

    /// Returns why a layer was just fetched whole although a base existed, and nil in any other case.
    package func takeWholeLayerReason(of name: ReferenceName) async -> WholeLayerReason? {
        guard let entry = context.wholeLayers.take(name), entry.reason != .noBase, entry.reason != .small
        else { return nil }
        // Chunks replace a base that the sender lacks or may not use, except in a small layer, which arrives in a pack.
        if entry.reason == .baseUnavailable, entry.layer.isSmall { return nil }
        let hasBase = if let known = entry.hasBase { known } else { await likelyBase(of: entry.layer) != nil }
        return hasBase ? entry.reason : nil
    }

    private func likelyBase(of target: TargetLayer) async -> BaseCandidate? {
        let bases = await context.finder.bases(for: target, includesPrivate: true, searchesWidely: false)
        return bases.first { $0.rank == .likely }
    }
}
