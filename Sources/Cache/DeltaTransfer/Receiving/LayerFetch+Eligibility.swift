import ChunkStore
import LayerDelta
import OCI
import OCIClient
import PullThrough
import RegistryCore
import Support
import Upstream

/// Which blobs and sources can have deltas.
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

    static func channel(to source: any BodySource) -> (any DeltaChannel)? {
        if let zip = source as? ZipSource { return RegistryDeltaChannel(source: zip) }
        return (source as? RegistryBlobSource).flatMap { $0.isNode ? RegistryDeltaChannel(source: $0) : nil }
    }

    /// - Throws: the error, if it means that the sender could not be reached.
    static func reason(for error: any Error) throws(UpstreamFailure) -> WholeLayerReason {
        guard let failure = error as? UpstreamFailure else { return WholeLayerReason(error) }
        guard failure.isInterruption, failure.status == nil else { return .sourceHasNoDeltas }
        guard case .unable = failure else { throw failure }
        return .failed
    }
}
