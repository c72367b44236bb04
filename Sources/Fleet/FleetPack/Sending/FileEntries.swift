import ChunkStore
import DeltaTransfer
import GoModule
import LayerDelta
import OCI
import Prefetch
import PullThrough
import Support

/// Produces the entries of blobs and module files, as deltas where the site has offered a base.
struct FileEntries: Sendable {
    let reader: EntryReader
    let prefetcher: Prefetcher
    let deltas: DeltaService
    let requester: DeltaRequester
    let effort: DeltaEncoder.Effort
    let format: DeltaFormat

    /// Returns nil for a file that the site has to request itself.
    func entry(for file: PackRequest.File) async throws -> EntryReader.Result? {
        switch file.form {
        case .whole: return await reader.get(file.resource)
        case .metadata:
            guard let stored = try await stored(file.resource) else { return nil }
            return await reader.head(file.resource, as: .metadata(size: stored.size)).map {
                EntryReader.Result(entry: $0)
            }
        case .delta(let offer): return try await delta(of: file.resource, offer)
        }
    }

    private func delta(of resource: PackResource, _ offer: PackRequest.Offer) async throws -> EntryReader
        .Result?
    {
        guard let (target, size) = try await fetch(resource),
            let entry = await reader.head(resource, as: .delta(target.digest, size: size))
        else { return nil }
        var request = DeltaRequest(target: target, bases: [], effort: effort, format: format)
        var positions: [Repository: Int] = [:]
        func repository(of image: Int) -> Repository? {
            guard let found = self.repository(of: image) else { return nil }
            positions[found] = image
            return found
        }
        request.bases = offer.bases.compactMap { base in
            switch base {
            case .layer(let image, let digest): repository(of: image).map { LayerName($0, digest) }
            case .zip(let version, let digest): target.zip?.withVersion(version).map { LayerName($0, digest) }
            }
        }
        request.held.acceptsNone = offer.acceptsNone
        request.held.layers = offer.candidates.compactMap { candidate in
            repository(of: candidate.image).map {
                BaseOffer.Layer($0, prefix: candidate.prefix, isRelated: candidate.isRelated)
            }
        }
        // The site's own request for the delta makes this node fetch a missing base.
        if let best = request.bases.first, await !isStored(best) { return nil }
        do {
            let file = try await deltas.completeDelta(
                request, size: size, limit: Int64(PackEntry.bodyLimit), for: requester
            ) { [positions] base in await mayRead(base, for: resource, in: positions) }
            guard let file else { return nil }
            var result = EntryReader.Result(entry: entry, file: file)
            try await result.load()
            return result
        } catch let reason as WholeLayerReason {
            guard size <= PackEntry.bodyLimit, var whole = await reader.get(resource) else { return nil }
            whole.entry.kind = .whole(reason: reason.label)
            return whole
        }
    }

    private func repository(of image: Int) -> Repository? {
        reader.list.image(at: image).flatMap { try? prefetcher.storedRepository(of: $0) }
    }

    /// Returns the name and size of a blob or zip whose bytes this node has.
    private func stored(_ resource: PackResource) async throws -> (name: LayerName, size: Int64)? {
        let name: LayerName
        switch resource {
        case .blob(let image, let digest):
            guard let repository = repository(of: image) else { return nil }
            name = LayerName(repository, digest)
        case .moduleFile(let position):
            guard let zip = reader.list.file(at: position), zip.kind == .zip,
                let reference = try await prefetcher.store.peekReference(zip.name)
            else { return nil }
            name = LayerName(zip, reference.digest)
        case .manifest, .referrers: return nil
        }
        return await deltas.storedSize(of: name).map { (name, $0) }
    }

    /// Like `stored`, but first fetches a missing file with the site's rights.
    private func fetch(_ resource: PackResource) async throws -> (name: LayerName, size: Int64)? {
        if let found = try await stored(resource) { return found }
        let content: ContentID? =
            switch resource {
            case .blob(let image, let digest):
                reader.list.image(at: image).map { .blob($0.repository, digest) }
            case .moduleFile(let position):
                reader.list.file(at: position).map { .go(.zip($0.module.path, $0.module.version)) }
            case .manifest, .referrers: nil
            }
        guard let content else { return nil }
        // The site's own request reports the failure.
        _ = try? await prefetcher.content.ensure(content, as: .client(reader.caller), options: FetchOptions())
        { _ in }
        return try await stored(resource)
    }

    private func isStored(_ base: LayerName) async -> Bool { await deltas.storedSize(of: base) != nil }

    private func mayRead(_ base: LayerName, for target: PackResource, in positions: [Repository: Int]) async
        -> Bool
    {
        guard await isStored(base) else { return false }
        let resource = base.repository.flatMap { positions[$0] }.map {
            PackResource.blob(image: $0, base.digest)
        }
        guard resource != nil || base.zip != nil else { return false }
        return await StoreUse.unrecorded {
            await reader.head(resource ?? target, as: .metadata(size: 0), path: base.zip?.resource.path)
                != nil
        }
    }
}

extension ModuleFile {
    fileprivate func withVersion(_ text: String) -> ModuleFile? {
        try? ModuleFile(ModuleIdentity(path: module.path, version: ModuleVersion(text)), kind)
    }
}
