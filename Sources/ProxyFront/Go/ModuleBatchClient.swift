import GoModule
import Support
import Upstream

/// Requests module files from a parent in one request, and preloads them as the responses to this node's own requests.
final class ModuleBatchClient: Sendable {
    /// How long files are requested one by one from a parent that sends no batches.
    private static let retryInterval = Duration.seconds(3600)

    private let sources: ModuleSources
    private let olderParents = Watched(ExpiringCache<Upstream, Bool>(limit: 64))

    init(sources: ModuleSources) { self.sources = sources }

    /// Returns the first upstream of a module if it is a reachable parent that may send batches.
    func parent(for module: ModulePath) -> Upstream? {
        let upstreams = sources.upstreams.asked(for: module).list.upstreams
        guard let first = upstreams.first, first.isParent, !sources.pool.health(of: first).state.isDown,
            olderParents.value.value(for: first, now: sources.pool.clock.now) == nil
        else { return nil }
        return first
    }

    /// Calls `body` while the files are preloaded, with those that are worth requesting.
    /// - Parameters:
    ///   - resources: files whose modules have the same `parent(for:)`.
    ///   - areGuesses: whether the client may never request them. A parent must not fetch those, because it would
    ///     cache them and list their versions offline.
    func withPreloaded(
        _ resources: [GoResource], areGuesses: Bool, _ body: (Set<GoResource>) async -> Void
    ) async {
        guard let module = resources.first?.module else { return await body([]) }
        guard let parent = parent(for: module),
            let batch = await download(resources, from: parent, isCachedOnly: areGuesses)
        else {
            let hasParent = sources.upstreams.asked(for: module).list.upstreams.contains(where: \.isParent)
            return await body(areGuesses && hasParent ? [] : Set(resources))
        }
        let paths = Set(resources.map(\.path))
        var preloaded: Set<String> = []
        for file in batch.files
        where paths.contains(file.path) || file.path.hasPrefix("sumdb/") && file.path.contains("/lookup/") {
            guard let bytes = Base64.decode(file.content), bytes.count <= ModuleBatch.fileSizeLimit else {
                continue
            }
            var metadata = UpstreamMetadata()
            metadata.length = Int64(bytes.count)
            metadata.total = metadata.length
            metadata.isPublic = file.isPublic
            metadata.authenticated = !file.isPublic
            sources.pool.preloaded.add(parent.base.appending(file.path)) { [metadata] _ in
                .success(UpstreamResponse(metadata: metadata, body: MemoryBody(bytes)))
            }
            preloaded.insert(file.path)
        }
        await body(Set(resources.filter { preloaded.contains($0.path) }))
        for path in preloaded { sources.pool.preloaded.remove(parent.base.appending(path)) }
    }

    /// Returns nil if the request fails, or the parent sends no batches.
    private func download(_ resources: [GoResource], from parent: Upstream, isCachedOnly: Bool) async
        -> ModuleBatch?
    {
        let target = ModuleBatch.target(for: resources, isCachedOnly: isCachedOnly)
        var request = UpstreamRequest(parent.base.appending(target), limit: Int64(ModuleBatch.sizeLimit))
        request.timeout = sources.responseTimeout
        request.failsFast = true
        // The batch can name private modules, which a redirect must not reveal.
        request.keptFrom = sources.upstreams.forPrivate.keptFrom.subtracting([parent.base.origin])
        guard let (metadata, bytes) = try? await sources.pool.whole(request, from: parent) else { return nil }
        if metadata.contentType == ModuleBatch.contentType { return try? ModuleBatch.parse(bytes) }
        olderParents.update { $0.set(true, for: parent, until: sources.pool.clock.now + Self.retryInterval) }
        return nil
    }
}
