import OCI
import OCIClient
import Prefetch
import Routing
import Support
import Synchronization
import Upstream

/// Makes entries the responses to this node's own requests to its parent, so that they enter the store through the
/// checks of a pull. They are withdrawn when the preloader is released.
final class EntryPreloader: Sendable {
    /// Tags and lists of referrers change, so later requests go to the parent.
    private static let lifetime = Duration.seconds(300)

    private let list: PackList
    private let link: PackLink
    private let directory: RegistryDirectory
    private let urls = Mutex<Set<UpstreamURL>>([])

    init(_ list: PackList, _ link: PackLink, directory: RegistryDirectory) {
        self.list = list
        self.link = link
        self.directory = directory
    }

    deinit { for url in urls.withLock({ $0 }) { link.preloads.remove(url) } }

    /// Returns where this node requests a resource, or nil if that is not at the parent.
    func location(of resource: PackResource) -> (url: UpstreamURL, registry: RegistryHost?)? {
        if case .moduleFile(let position) = resource {
            guard let file = list.file(at: position), link.moduleSource(file.module.path) == link.parent
            else {
                return nil
            }
            return (link.parent.base.appending(file.resource.path), nil)
        }
        guard
            let (image, upstream) = resource.image.flatMap(list.image).flatMap({
                try? directory.canonical($0)
            }),
            upstream.hosted == nil, upstream.parents.first == link.parent, let path = resource.registryPath
        else { return nil }
        let name = image.repository.name
        let request = UpstreamRegistryRequest(kind: .blob, repository: name, resource: path, limit: 0)
            .request(at: link.parent.base, namespace: upstream.host, as: upstream.path(atParent: name))
        return (request.url, upstream.host)
    }

    /// Ignores an entry whose bytes do not have their digest.
    /// - Parameter rebuild: writes the resource of an entry that is a delta. After a failure, the parent is asked.
    /// - Returns: whether the entry is used.
    @discardableResult
    func add(_ entry: PackEntry, rebuild: PreloadedBody.Producer? = nil) -> Bool {
        guard let (url, registry) = location(of: entry.resource),
            let metadata = Self.metadata(of: entry, registry)
        else { return false }
        let parent = link.parent.name
        let expiry = ContinuousClock.now + Self.lifetime
        let hasFailed = Watched(false)
        let producer: PreloadedBody.Producer?
        switch entry.kind {
        case .whole: producer = { write in try await write(entry.body) }
        case .delta: producer = rebuild
        case .notFound, .metadata: producer = nil
        }
        link.preloads.add(url) { request in
            guard !hasFailed.value, entry.resource.digest != nil || .now < expiry else { return nil }
            if entry.kind == .notFound { return .failure(.refused(Self.notFound(metadata, at: url))) }
            guard request.method == .get else {
                return .success(
                    UpstreamResponse(metadata: metadata, body: PreloadedBody(from: parent) { _ in }))
            }
            guard let producer, metadata.total ?? 0 <= request.limit else { return nil }
            let body = PreloadedBody(from: parent) { write in
                do { try await producer(write) } catch {
                    if !Task.isCancelled { hasFailed.update { $0 = true } }
                    throw error
                }
            }
            return .success(UpstreamResponse(metadata: metadata, body: body))
        }
        urls.withLock { _ = $0.insert(url) }
        return true
    }

    func remove(_ resource: PackResource) {
        guard let url = location(of: resource)?.url else { return }
        urls.withLock { _ = $0.remove(url) }
        link.preloads.remove(url)
    }

    private static func metadata(of entry: PackEntry, _ registry: RegistryHost?) -> UpstreamMetadata? {
        var metadata = UpstreamMetadata()
        var digest = entry.resource.digest
        switch entry.kind {
        case .notFound: break
        case .whole:
            metadata.total = Int64(entry.body.count)
            if case .manifest = entry.resource {
                digest = Digest(ofManifest: entry.body, expecting: digest)
            } else {
                digest = digest.map { Digest($0.algorithm, of: entry.body) }
            }
        case .metadata(let size): metadata.total = size
        case .delta(let target, let size):
            digest = target
            metadata.deltaSize = Int64(entry.body.count)
            metadata.total = size
        }
        guard entry.resource.digest ?? digest == digest else { return nil }
        metadata.length = metadata.total
        metadata.digest = digest?.description
        metadata.contentType = entry.contentType.isEmpty ? nil : entry.contentType
        metadata.isPublic = entry.isPublic
        metadata.authenticated = !entry.isPublic
        metadata.tagTime = entry.tagTime
        metadata.namespace = registry?.text
        return metadata
    }

    private static func notFound(_ metadata: UpstreamMetadata, at url: UpstreamURL) -> UpstreamErrorResponse {
        var refusal = UpstreamErrorResponse(
            upstream: url.origin.authority, status: 404, contentType: "application/json",
            body: Array(#"{"errors":[{"code":"MANIFEST_UNKNOWN","message":"manifest unknown"}]}"#.utf8))
        refusal.isOfParent = true
        refusal.isSecondHand = true
        refusal.isPublic = metadata.isPublic
        refusal.authenticated = metadata.authenticated
        refusal.namespace = metadata.namespace
        refusal.tagTime = metadata.tagTime
        return refusal
    }
}
