import ChunkStore
import Logging
import PeerExchange
import Support
import Synchronization

/// Serves this node's cached and in-flight content to its peers (docs/cluster.md).
///
/// Public content is served to every peer. Private content is served only to peers with the private role, and
/// only under its own name. Content that no checksum database has verified is never served.
package final class StoreContent: LocalContent {
    /// Answers a peer's message about hosted content.
    package typealias HostingHandler = @Sendable (_ request: [UInt8], _ peer: PeerName) async -> PeerReply
    /// Answers a peer's message about layer deltas.
    package typealias DeltaHandler =
        @Sendable (_ request: [UInt8], PeerIdentity, any LocalContent) async -> PeerReply

    private static let privacy =
        "the content is private, and the requesting node's certificate lacks the private role"

    /// Larger blobs are not chunked for peers, because chunking would exceed their timeout.
    private static let largestCut: Int64 = 512 << 20

    private let store: ChunkStore
    private let coordinator: FetchCoordinator
    private let names: SharedNames
    private let tunnelServer: TunnelServer?
    private let hostingHandler: HostingHandler?
    private let deltaHandler: DeltaHandler?
    private let logger: Logger
    private let made: SynthesizedResponses
    /// The IDs of downloads without a digest that were served to peers. The peers' transfers continue under
    /// the same key once the bytes are cached.
    private let given = Mutex(ExpiringCache<ReferenceName, [UInt8]>(limit: 256))
    /// The recipes that peers requested recently. They are cached because chunking a blob reads all of it.
    private let recipes = IdleExpiringCache<SharedRecipe>(limit: 32)
    /// The recipes being computed. Many peers request the same new version at once.
    private let cuts = SingleFlight<Digest, SharedRecipe?>()

    private struct SharedRecipe: Sendable {
        let recipe: Recipe
        let locations: [ChunkID: Range<Int64>]
    }

    /// - Parameter tunnelServer: serves the peers that use this node as their parent; nil if it is not a parent.
    package init(
        _ coordinator: FetchCoordinator, names: SharedNames, tunnelServer: TunnelServer? = nil,
        hosting: HostingHandler? = nil, deltas: DeltaHandler? = nil, logger: Logger
    ) {
        (hostingHandler, deltaHandler) = (hosting, deltas)
        self.tunnelServer = tunnelServer
        store = coordinator.store
        made = SynthesizedResponses(coordinator.store, names)
        self.names = names
        self.coordinator = coordinator
        self.logger = logger
    }

    // MARK: bodies

    package func find(_ request: ContentRequest, for peer: PeerIdentity) async -> FindResult {
        do {
            let found = try await StoreUse.$isRecorded.withValue(!isReplication(request)) {
                try await cached(request, for: peer)
            }
            switch found {
            case .notCached: return await inFlight(request, for: peer)
            case let result: return result
            }
        } catch {
            logger.error("failed to read \(request) from the store for a peer: \(error)")
            return .notCached
        }
    }

    /// Whether a peer requests hosted content. The node that serves a client records the pull itself.
    private func isReplication(_ request: ContentRequest) -> Bool {
        guard case .blob(let digest) = request.subject else { return false }
        return store.isHosted(digest)
    }

    private func cached(_ request: ContentRequest, for peer: PeerIdentity) async throws -> FindResult {
        guard let reference = try await reference(for: request) else { return answer(to: request, for: peer) }
        guard reference.access == .public || peer.mayHavePrivate else {
            return .denied(reason: Self.privacy)
        }
        let limit = TransferPolicy.comparedFirst
        guard let object = try await store.object(reference.digest, comparedUpTo: limit) else {
            return .notCached
        }
        var key = TransferKey.digest(object.digest)
        if case .reference(let name) = request.subject,
            let download = given.withLock({ $0.value(for: name, now: .now) }),
            coordinator.published(download) == object.digest
        {
            key = .download(download)
        }
        return .cached(CachedBody(object, metadata: Self.metadata(reference), transfer: key))
    }

    /// Returns the synthesized content that a recent statement referred to.
    private func answer(to request: ContentRequest, for peer: PeerIdentity) -> FindResult {
        guard case .blob(let digest) = request.subject, let name = request.under,
            let answer = made.recently(digest, as: name)
        else { return .notCached }
        guard answer.reference.access == .public || peer.mayHavePrivate else {
            return .denied(reason: Self.privacy)
        }
        return .cached(
            CachedBody(answer.object, metadata: Self.metadata(answer.reference), transfer: .digest(digest)))
    }

    /// Returns the reference under which a peer may fetch the requested content. The caller checks its
    /// visibility.
    private func reference(for request: ContentRequest) async throws -> Reference? {
        switch (request.subject, request.under) {
        case (.reference(let name), _):
            guard names.kind(of: name).isImmutable, let found = try await store.reference(name),
                found.verified != .unverified
            else { return nil }
            return found
        case (.blob(let digest), let name?):
            guard names.kind(of: name) != .own, let found = try await store.reference(name),
                found.digest == digest, found.verified != .unverified
            else { return nil }
            return found
        case (.blob(let digest), nil):
            return try await store.references(to: digest).first { reference in
                reference.access == .public && reference.verified == .verified
                    && names.kind(of: reference.name).isImmutable
            }
        }
    }

    private func inFlight(_ request: ContentRequest, for peer: PeerIdentity) async -> FindResult {
        var refusal: String?
        for download in coordinator.downloads(answering: request, names) {
            // The visibility is unknown until the download has a head.
            guard case .success(.streaming(let head))? = try? await download.head.value(within: .seconds(1))
            else { continue }
            // Public content may be in flight under any of its names. Private content must be requested under
            // its name.
            let isPrivate = download.isPrivate
            guard request.under != nil || !isPrivate else { continue }
            guard !isPrivate || peer.mayHavePrivate else {
                refusal = Self.privacy
                continue
            }
            guard let body = DownloadBody(download, head: head) else { continue }
            if download.request.expected == nil {
                given.withLock {
                    $0.set(download.transferID, for: download.request.name, until: .now + .seconds(60))
                }
            }
            return .cached(body)
        }
        return refusal.map { .denied(reason: $0) } ?? .notCached
    }

    static func metadata(_ reference: Reference) -> ContentMetadata {
        ContentMetadata(
            digest: reference.digest, size: reference.size, h1: reference.h1, access: reference.access,
            verified: reference.verified, contentType: reference.contentType, origin: reference.origin,
            learned: reference.learned, checked: reference.checked)
    }

    package func tunnel(_ request: TunneledRequest, for peer: PeerIdentity) async -> TunneledResponse? {
        await tunnelServer?.answer(request, for: peer)
    }

    package func hosting(_ request: [UInt8], for peer: PeerIdentity) async -> PeerReply {
        await hostingHandler?(request, PeerName(peer.id)) ?? .unsupported
    }

    // MARK: statements

    package func statement(for name: ReferenceName, for peer: PeerIdentity) async -> Reference? {
        guard names.kind(of: name) != .own, let cached = try? await store.reference(name), !cached.isFromPeers
        else {
            return try? await made.answer(to: name, includesPrivate: peer.mayHavePrivate)?.reference
        }
        guard cached.verified != .unverified, cached.access == .public || peer.mayHavePrivate else {
            return nil
        }
        // Cached content takes precedence over an earlier "not found".
        if let subject = NegativeEntryNames.subject(of: name), (try? await store.reference(subject)) != nil {
            return nil
        }
        return cached
    }

    // MARK: delta

    package func recipe(of digest: Digest, ask: ContentRequest, for peer: PeerIdentity) async -> Recipe? {
        await shared(digest, ask, peer)?.recipe
    }

    package func chunks(
        _ ids: [ChunkID], of digest: Digest, ask: ContentRequest, for peer: PeerIdentity
    ) async -> [[UInt8]?] {
        guard let shared = await shared(digest, ask, peer),
            case .cached(let body) = await find(ask, for: peer)
        else { return ids.map { _ in nil } }
        var locations: [Range<Int64>?] = []
        var left = Int64(ChunkList.byteLimit)
        for id in ids {
            let location = shared.locations[id].flatMap { Int64($0.count) <= left ? $0 : nil }
            left -= Int64(location?.count ?? 0)
            locations.append(location)
        }
        var chunks: [[UInt8]?] = []
        for location in locations {
            if let location { chunks.append(try? await body.read(location)) } else { chunks.append(nil) }
        }
        return chunks
    }

    package func layerDelta(_ request: [UInt8], for peer: PeerIdentity) async -> PeerReply {
        await deltaHandler?(request, peer, self) ?? .unsupported
    }

    /// Returns the recipe of a blob, if `request` gives the peer access to it.
    private func shared(_ digest: Digest, _ request: ContentRequest, _ peer: PeerIdentity) async
        -> SharedRecipe?
    {
        // Only content with versions is transferred in chunks. Earlier releases ask for the recipes of layers too.
        let name = if case .reference(let name) = request.subject { name } else { request.under }
        guard name.flatMap(names.relatives) != nil else { return nil }
        do {
            guard case .cached(let body) = try await cached(request, for: peer),
                body.metadata.digest == digest,
                body.metadata.size ?? .max <= Self.largestCut
            else { return nil }
            if let known = recipes[digest] { return known }
            return try await cuts.run(digest) { await self.cut(digest) }.0
        } catch is CancellationError {
            return nil
        } catch {
            logger.error("failed to prepare \(digest) for a delta transfer to a peer: \(error)")
            return nil
        }
    }

    private func cut(_ digest: Digest) async -> SharedRecipe? {
        do {
            guard let recipe = try await store.portableRecipe(of: digest) else { return nil }
            let shared = SharedRecipe(recipe: recipe, locations: try recipe.locations())
            recipes.keep(shared, for: digest)
            return shared
        } catch {
            logger.error("failed to prepare \(digest) for a delta transfer to a peer: \(error)")
            return nil
        }
    }
}
