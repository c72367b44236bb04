import Access
import Bandwidth
import ChunkStore
import GoModule
import GoProxyCore
import HTTPFront
import NIOCore
import OCI
import Prefetch
import PullThrough
import RegistryCore
import Support
import Upstream

/// The node's `ContentService`. It runs the same lookups as HTTP requests that miss the cache.
package struct LocalContentService: ContentService {
    /// Content as the lookups name it.
    enum Target: Sendable {
        case image(RegistryRequest)
        case module(GoRequest)
    }

    /// Registry credentials to try before the node's own. A service that has them must not serve clients.
    package var pullSecrets: (@Sendable (Repository) -> [UpstreamCredential])?
    /// The rights with which the node fetches images, if they are those of a client.
    package var admission: Admission?
    /// Delays the fetches that store content in advance, including those of `edgenode warm`.
    package var beforePrefetch: (@Sendable () async -> Void)?
    private let images: ImageLookup
    let modules: GoModuleResponder
    private let imageGate, moduleGate: NameGate?

    /// The gates are nil on a node that has neither parents nor a cluster.
    package init(
        images: RegistryResponder, _ imageGate: NameGate?, modules: GoModuleResponder, _ moduleGate: NameGate?
    ) {
        (self.images, self.imageGate, self.modules, self.moduleGate) = (
            images.lookup, imageGate, modules, moduleGate
        )
    }

    package func ensure(
        _ content: ContentID, as caller: Caller, options: FetchOptions, progress: @Sendable (Int64) -> Void
    ) async throws(ContentFailure) -> StoredContent {
        let (target, limit): (Target, Int64) =
            switch content {
            case .manifest(let repository, let reference):
                (.image(RegistryRequest(.manifest(reference), in: repository)), Manifest.limit)
            case .blob(let repository, let digest):
                (.image(RegistryRequest(.blob(digest), in: repository)), options.byteLimit)
            case .go(.zip(let path, let version)): (.module(.zip(path, version)), options.byteLimit)
            case .go(let document): (.module(document), .max)
            }
        if options.priority == .prefetch { await beforePrefetch?() }
        return try await run(as: caller, options) {
            let opened = try await open(target, as: caller, options: options)
            let result = try await complete(
                opened, of: target, as: caller, keeping: limit, progress: progress)
            // A signature must be readable while the store is full.
            guard result.isStored || limit > 0 else {
                let remedy = modules.coordinator.store.refusal ?? "raise store.capacity or free disk space"
                throw ContentFailure(.noSpace, "fetched but not stored: \(remedy)")
            }
            return StoredContent(size: result.size, bytes: result.bytes, warning: opened.stale?.warning)
        }
    }

    package func tags(of repository: Repository, options: FetchOptions) async throws(ContentFailure)
        -> [String]
    {
        try await run(as: .node, options) {
            let asked = RegistryRequest(.tags(Pagination()), in: repository)
            let images = try await lookup(for: asked)
            return try await images.admitting(.node, to: asked, options: options) {
                admitted throws(RegistryError) in
                try await images.tags(Pagination(), admitted).entries
            }
        }
    }

    package func referrers(of digest: Digest, in repository: Repository, options: FetchOptions)
        async throws(ContentFailure) -> [Descriptor]
    {
        try await run(as: .node, options) {
            let asked = RegistryRequest(.referrers(digest, artifactTypes: []), in: repository)
            let (images, limit) = (try await lookup(for: asked), Int(ImageGraph.Limits.referrerListBytes))
            let found = try await images.admitting(.node, to: asked, options: options) {
                admitted throws(RegistryError) in
                try await images.referrers(of: digest, byteLimit: limit, admitted).entries
            }
            guard found.reduce(0, { $0 + $1.annotations.json.count }) < limit else {
                throw ContentFailure(
                    .invalid, "the list of referrers exceeds \(limit >> 20) MiB; delete old attestations")
            }
            return found
        }
    }

    /// The first half of `ensure`: finds the content or starts its download.
    /// - Throws: `RegistryError` or `GoProxyError`.
    func open(_ target: Target, as caller: Caller, options: FetchOptions = FetchOptions()) async throws
        -> OpenedContent
    {
        switch target {
        case .image(let asked):
            return try await lookup(for: asked).open(asked, as: caller, options: options)
        case .module(let asked):
            if let next = try await moduleGate?.successor(for: asked) {
                return try await next.open(target, as: caller, options: options)
            }
            return try await modules.open(asked, as: caller, options: options)
        }
    }

    /// The second half of `ensure`: waits for the commit.
    func complete(
        _ opened: OpenedContent, of target: Target, as caller: Caller, keeping limit: Int64 = 0,
        progress: (Int64) -> Void
    ) async throws -> OpenedContent.Completion {
        guard case .downloading = opened.body else {
            do { return try await opened.complete(keeping: limit, progress: progress) } catch {
                try Task.checkCancellation()
                // The store has dropped the corrupt copy.
                return try await open(target, as: caller).complete(keeping: limit, progress: progress)
            }
        }
        let result = try await opened.complete(keeping: limit, progress: progress)
        guard result.isStored, let name = opened.name,
            try await modules.coordinator.store.reference(name) == nil
        else { return result }
        // The caller joined another repository's download during its commit. A second lookup adds the link.
        return try await open(target, as: caller).complete(keeping: limit)
    }

    private func lookup(for asked: RegistryRequest) async throws -> ImageLookup {
        var lookup = try await imageGate?.successor(for: asked)?.lookup(for: asked) ?? images
        lookup.pullSecrets = pullSecrets
        lookup.nodeAdmission = admission
        return lookup
    }

    private func run<Value>(as caller: Caller, _ options: FetchOptions, _ body: () async throws -> Value)
        async throws(ContentFailure) -> Value
    {
        do {
            return try await Flow.$isPrefetch.withValue(options.priority == .prefetch) {
                guard case .node = caller, !options.recordsUse else { return try await body() }
                return try await StoreUse.unrecorded(body)
            }
        } catch {
            throw Task.isCancelled
                ? ContentFailure(.cancelled, "the fetch was canceled") : Self.failure(error)
        }
    }

    private static func failure(_ error: any Error) -> ContentFailure {
        switch error {
        case let failure as ContentFailure: return failure
        case let error as RegistryError:
            var failure = ContentFailure(error.kind, status: error.status.code, message: error.message)
            failure.pauseSeconds = error.detail["pause"].flatMap { Int($0) }
            return failure
        case let error as GoProxyError:
            let body: [UInt8] =
                switch error.response.body {
                case .array(let bytes): bytes
                case .bytes(let buffer): Array(buffer.readableBytesView)
                case .none, .file, .stream: []
                }
            return ContentFailure(
                error.kind, status: error.response.status.code, message: ContentFailure.message(in: body))
        case FetchFailure.mismatch: return ContentFailure(.invalid, "\(error)")
        default: return ContentFailure(.unavailable, "\(error)")
        }
    }
}
