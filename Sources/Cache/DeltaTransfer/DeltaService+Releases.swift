import LayerDelta
import OCI
import Support
import Synchronization

/// Computes the deltas of a release before the sites ask for them.
extension DeltaService {
    /// The most pushed images that wait for their deltas.
    private static let releaseLimit = 32

    /// Records that a site reports to this node, and so will probably ask for deltas.
    package func expectRequests() {
        sender.efforts.withLock { if $0 == nil { $0 = [] } }
        context.noteSlowLink()
    }

    /// Starts to compute the deltas of a pushed image, if this node has sites.
    package func imageWasPushed(_ manifest: Manifest, as digest: Digest, to repository: Repository) {
        guard sender.isEnabled, sender.efforts.withLock({ $0 != nil }), releases.count < Self.releaseLimit,
            manifest.layers.contains(where: isWorthDelta)
        else { return }
        releases.start(LayerName(repository, digest)) { [self] in
            let own = manifest.layers.prefix(CachedImage.layerLimit).map(\.digest)
            let earlier = await context.finder.images(of: repository).map { $0.layers.map(\.digest) }.filter {
                $0 != own
            }
            // Sites probably run the previous build. A shared bottom layer tells it from the builds for other platforms.
            let previous = earlier.first { $0.first == own.first } ?? earlier.first
            let held = Set(previous ?? [])
            for layer in manifest.layers.prefix(CachedImage.layerLimit) where !held.isEmpty {
                await precompute(layer, of: manifest, in: repository, destination: held)
            }
        }
    }

    package func isWorthDelta(_ layer: Descriptor) -> Bool {
        sender.isEnabled && layer.isArchive
            && (TargetLayer.smallest...DeltaHeader.sizeLimit).contains(layer.size)
    }

    /// Caches the delta that a site with the given layers would get. It takes at most one of the encoders.
    package func precompute(
        _ layer: Descriptor, of manifest: Manifest, in repository: Repository, destination: Set<Digest>
    ) async {
        guard isWorthDelta(layer), !destination.contains(layer.digest) else { return }
        let target = TargetLayer(
            name: LayerName(repository, layer.digest), size: layer.size, siblings: manifest.layers)
        let candidates = await candidates(
            for: target, in: repository, includesPrivate: true, destination: destination)
        let requested = sender.efforts.withLock { $0 ?? [] }
        for effort in requested.isEmpty ? [.normal] : requested {
            // The job logs its failure, and a site's request repeats it.
            _ = try? await precomputing.withPermit {
                var request = DeltaRequest(target: target.name, bases: [], effort: effort, format: .newest)
                request.bases = await sender.chooser.choose(for: request, among: candidates)
                if !request.bases.isEmpty { _ = try await sender.jobs.complete(request) }
            }
        }
    }
}
