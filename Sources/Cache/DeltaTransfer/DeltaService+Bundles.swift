import ChunkStore
import LayerDelta
import OCI
import PullThrough
import Support

/// Deltas that travel in a file, to a node whose inventory is known.
extension DeltaService {
    /// Returns the cached layers from which bases for a repository's images are chosen.
    package func possibleBases(in repository: Repository) async -> [Digest] {
        await images(for: repository).flatMap(\.layers).filter(\.isStored).map(\.digest)
    }

    private func images(for repository: Repository) async -> [CachedImage] {
        await context.finder.images(of: repository) + context.finder.images(besides: repository)
    }

    /// Returns the bases that a node with the given layers would offer.
    func candidates(
        for target: TargetLayer, in repository: Repository, includesPrivate: Bool, destination: Set<Digest>
    ) async -> [BaseCandidate] {
        let shared = await images(for: repository).map { image in
            let layers = image.layers.map {
                CachedImage.Layer(
                    digest: $0.digest, size: $0.size, isStored: $0.isStored && destination.contains($0.digest)
                )
            }
            return CachedImage(
                repository: image.repository, time: image.time, isPublic: image.isPublic, layers: layers)
        }
        return BaseFinder.candidates(
            for: target, among: shared.map { ($0, nil) }, includesPrivate: includesPrivate)
    }

    /// Computes the delta of a layer against layers that both this node and the destination have.
    /// - Returns: the reason if the layer should be copied whole; nil for a blob that is not a layer.
    package func prepare(
        _ layer: Descriptor, of manifest: Manifest, in repository: Repository, includesPrivate: Bool,
        destination: Set<Digest>, format: DeltaFormat = .newest
    ) async -> Result<PreparedDelta, WholeLayerReason>? {
        guard layer.isArchive else { return nil }
        let target = TargetLayer(
            name: LayerName(repository, layer.digest), size: layer.size, siblings: manifest.layers)
        guard target.size >= TargetLayer.smallest else { return .failure(.small) }
        let candidates = await candidates(
            for: target, in: repository, includesPrivate: includesPrivate, destination: destination
        ).filter { $0.isReadable(with: target.name) }
        let settings = context.settings.withLock { $0 }
        var request = DeltaRequest(target: target.name, bases: [], effort: settings.effort, format: format)
        request.bases = await sender.chooser.choose(for: request, among: candidates)
        guard !request.bases.isEmpty || settings.isMetered || target.isUncompressed else {
            return .failure(.noBase)
        }
        do {
            return .success(try await compute(request, target))
        } catch {
            return .failure(WholeLayerReason(error))
        }
    }

    /// Rebuilds a layer from a delta in a file.
    /// - Returns: the verified layer, which the caller publishes.
    package func rebuild(
        _ target: Digest, size: Int64, from delta: FileSlice, progress: @Sendable (Int64) -> Void
    ) async throws -> Ingest {
        let frames = FrameReader { range, _ in
            guard range.upperBound <= delta.count else { throw WireError.truncated }
            let start = delta.range.lowerBound
            return try await FileBytes.read(
                FileSlice(file: delta.file, range: start + range.lowerBound..<start + range.upperBound))
        }
        let ingest = try await context.store.beginIngest(expected: target, size: size, observer: nil)
        var offset: Int64 = 0
        do {
            try await apply(
                frames, for: target,
                mayRead: { base in
                    guard try await context.store.holding(base) != nil else {
                        throw MissingBase(digest: base)
                    }
                    return true
                },
                expect: { if $0 != size { throw StoreError.unknownDigest(target) } },
                write: { bytes in
                    try await ingest.write(bytes, at: offset)
                    offset += Int64(bytes.count)
                    progress(Int64(bytes.count))
                })
            _ = try await ingest.seal()
            return ingest
        } catch {
            await ingest.abandon()
            throw error
        }
    }

    private struct MissingBase: Error, CustomStringConvertible {
        let digest: Digest
        var description: String { "its base layer \(digest) is not cached" }
    }
}
