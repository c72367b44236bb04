import ChunkStore
import LayerDelta
import PeerExchange
import PullThrough
import Support

/// Opens the bases of a delta or a chunk exchange.
extension DeltaContext {
    /// A base that a neighbor has is copied to a temporary file, and is not cached.
    /// - Parameters:
    ///   - prepared: a base that is open already.
    ///   - skipsMissing: whether to leave out a base that cannot be opened, instead of failing.
    func withBases(
        _ rest: ArraySlice<BaseCandidate>, opened: [BaseLayer] = [], prepared: BaseLayer? = nil,
        skipsMissing: Bool = false, _ body: ([BaseLayer]) async throws -> Void
    ) async throws {
        guard let base = rest.first else { return try await body(opened) }
        let digest = base.name.digest
        var (layer, copy) = (prepared?.digest == digest ? prepared : nil, Ingest?.none)
        do {
            if layer == nil { layer = try await open(digest) }
            if layer == nil {
                guard let holder = base.holder,
                    let held = await peers?.body(
                        ContentRequest(.blob(digest), under: base.name.reference), at: holder)
                else { throw WholeLayerReason.noBase }
                let ingest = try await store.beginIngest(size: base.size)
                copy = ingest
                try await held.run(into: ingest) { 0 }
                _ = try await ingest.seal(as: digest)
                layer = self.layer(digest, in: ingest, upTo: base.size)
            }
        } catch {
            await copy.take()?.abandon()
            guard skipsMissing, !Task.isCancelled else { throw error }
        }
        do {
            try await withBases(
                rest.dropFirst(), opened: opened + [layer].compactMap(\.self), prepared: prepared,
                skipsMissing: skipsMissing, body)
            await copy?.abandon()
        } catch {
            await copy?.abandon()
            throw error
        }
    }

    /// Opens the first bytes of a download as a base.
    func layer(_ digest: Digest, in ingest: Ingest, upTo end: Int64) -> BaseLayer? {
        let object = StoredObject(digest: digest, size: end, body: .file(ingest.slice(0..<end).file))
        return store.sources(of: object).map { BaseLayer(digest, blob: $0.blob) }
    }
}
