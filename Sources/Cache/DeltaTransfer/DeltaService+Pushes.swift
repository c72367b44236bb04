import ChunkStore
import LayerDelta
import NIOCore
import OCI
import OCIClient
import PullThrough
import Support
import Upstream

/// A complete delta, which is sent in place of its layer.
package struct PreparedDelta: Sendable {
    package let object: StoredObject
    fileprivate let target: TargetLayer
}

extension DeltaService {
    /// Computes the delta for a layer that is pushed to another node.
    /// - Parameters:
    ///   - source: the layer at the registry.
    ///   - isUpstream: returns whether the registry has a blob in the layer's repository.
    /// - Returns: the reason if the layer should be pushed whole; nil for a blob that is not a layer.
    package func prepare(
        _ layer: Descriptor, of manifest: Manifest, in repository: Repository, at source: (any BodySource)?,
        isUpstream: (Digest) async -> Bool
    ) async -> Result<PreparedDelta, WholeLayerReason>? {
        guard layer.isArchive else { return nil }
        let target = TargetLayer(
            name: LayerName(repository, layer.digest), size: layer.size, siblings: manifest.layers)
        let settings = context.settings.withLock { $0 }
        // Pushing a delta takes several more round trips than pushing the layer.
        guard !target.isSmall else { return .failure(.small) }
        guard let source = source as? RegistryBlobSource else { return .failure(.sourceHasNoDeltas) }
        guard settings.isEnabled else { return .failure(.disabled) }
        var request = DeltaRequest(target: target.name, bases: [], effort: settings.effort)
        var candidates = await context.finder.bases(for: target, includesPrivate: true, searchesWidely: false)
        // The response about the first base also shows whether the registry is a node.
        var present: Set<LayerName> = []
        if let first = candidates.first?.name {
            if await isUpstream(first.digest) { present = [first] } else { candidates.removeFirst() }
        }
        let recompresses = settings.isMetered || target.isUncompressed
        guard !candidates.isEmpty || recompresses else {
            return .failure(.noBase)
        }
        guard source.isNode else { return .failure(.sourceHasNoDeltas) }
        do {
            request.format = try await Self.format(of: source, for: layer.digest)
        } catch {
            return .failure(.sourceHasNoDeltas)
        }
        repeat {
            request.bases = await sender.chooser.choose(for: request, among: candidates)
            for base in request.bases where !present.contains(base) {
                if await isUpstream(base.digest) {
                    present.insert(base)
                } else {
                    candidates.removeAll { $0.name == base }
                }
            }
        } while !present.isSuperset(of: request.bases)
        guard !request.bases.isEmpty || recompresses else { return .failure(.noBase) }
        do { return .success(try await compute(request, target)) } catch {
            return .failure(WholeLayerReason(error))
        }
    }

    /// Returns the newest format that a registry applies.
    /// - Throws: if it takes no deltas.
    private static func format(of source: RegistryBlobSource, for layer: Digest) async throws -> DeltaFormat {
        let response = try await source.get(
            "\(DeltaRoute.segment)/\(layer)", query: "padding=0&format=\(DeltaFormat.newest.rawValue)",
            from: 0, limit: 16)
        defer { response.body.cancel() }
        var reply: [UInt8] = []
        while let part = try await response.body.next() { reply += part.readableBytesView }
        return DeltaFormat(atMost: Int64(reply.first ?? 1))
    }

    func compute(_ request: DeltaRequest, _ target: TargetLayer) async throws -> PreparedDelta {
        guard sender.isEnabled else { throw WholeLayerReason.disabled }
        let file = try await sender.jobs.complete(request)
        var frames = FrameReader { range, _ in try await file.read(range) }
        guard target.isSaved(byDeltaOf: file.size) else {
            throw try await frames.header(of: target.name.digest).isOpaque
                ? WholeLayerReason.unknownEncoder : .unrelated
        }
        var hasher = DigestHasher(.sha256)
        for start in stride(from: 0, to: file.size, by: 1 << 20) {
            hasher.update(try await file.read(start..<min(file.size, start + 1 << 20)))
        }
        return PreparedDelta(
            object: StoredObject(digest: hasher.finalize(), size: file.size, body: .file(file.file)),
            target: target)
    }

    /// Records how a layer was pushed.
    package func count(_ outcome: Result<PreparedDelta, WholeLayerReason>, _ layer: LayerName) {
        switch outcome {
        case .success(let delta): context.count(delta: delta.object.size, of: delta.target, isOpaque: false)
        case .failure(let reason): context.count(reason, layer)
        }
    }

    /// Rebuilds a layer from a pushed delta. The last bytes are passed on only if the layer has its digest.
    /// - Parameters:
    ///   - mayRead: returns whether the pusher may use a blob as a base.
    ///   - expect: gets the size of the layer before any of its bytes.
    package func apply(
        _ delta: StoredObject, for target: Digest, mayRead: (Digest) async throws -> Bool,
        expect: (Int64) async throws -> Void, write: ([UInt8]) async throws -> Void
    ) async throws {
        let frames = FrameReader { range, _ in
            guard range.upperBound <= delta.size else { throw WireError.truncated }
            return range.isEmpty ? [] : try await delta.read(range)
        }
        try await apply(frames, for: target, mayRead: mayRead, expect: expect, write: write)
    }

    func apply(
        _ frames: FrameReader, for target: Digest, mayRead: (Digest) async throws -> Bool,
        expect: (Int64) async throws -> Void, write: ([UInt8]) async throws -> Void
    ) async throws {
        var frames = frames
        let header = try await frames.header(of: target)
        var bases: [BaseLayer] = []
        for digest in header.bases where try await mayRead(digest) {
            if let base = try await context.open(digest) { bases.append(base) }
        }
        try await expect(header.size)
        try await context.decoders.withPermit {
            // The target is not stored yet, so only a base shows that this is hosted content.
            let resources = try await context.resources(for: bases.first?.digest)
            var decoder = try DeltaDecoder(header, bases: bases, resources)
            defer { decoder.cancel() }
            while let bytes = try await decoder.next(from: { try await frames.next(waits: $0) }) {
                try await write(bytes)
            }
        }
    }
}
