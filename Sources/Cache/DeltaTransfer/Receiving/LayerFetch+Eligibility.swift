import ChunkStore
import LayerDelta
import OCI
import PullThrough
import RegistryCore
import Support

/// Which blobs can have deltas.
extension LayerFetch {
    /// Returns nil if the blob is known not to be a layer.
    func target(size: Int64?) async throws(WholeLayerReason) -> TargetLayer? {
        guard let repository = name.repository else { return size.map { TargetLayer(name: name, size: $0) } }
        var manifest: Manifest?
        if let lister = try? await context.store.peekReference(repository.partName(of: name.digest)) {
            manifest = try? await context.store.parsedManifest(lister.digest)
        }
        guard let size else { throw .noBase }
        guard size <= DeltaHeader.sizeLimit else { return nil }
        let target = TargetLayer(name: name, size: size, siblings: manifest?.layers ?? [])
        guard manifest == nil || target.descriptor?.isArchive == true else { return nil }
        guard size >= TargetLayer.smallest else { throw .small }
        return target
    }
}
