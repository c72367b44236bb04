import ChunkStore
import Logging
import PeerExchange
import Support
import Synchronization

/// Serves this node's cached and in-flight content to its peers (docs/reference/clusters.md).
///
/// Public content is served to every peer. Private content is served only to peers with the private role, and
/// only under its own name. Content that no checksum database has verified is never served.
package final class StoreContent: LocalContent {
    /// Answers a peer's message about hosted content.
    package typealias HostingHandler = @Sendable (_ request: [UInt8], _ peer: PeerName) async -> PeerReply
    /// Answers a peer's message about layer deltas.
    package typealias DeltaHandler =
        @Sendable (_ request: [UInt8], PeerIdentity, any LocalContent) async -> PeerReply

    static let privacy =
        "the content is private, and the requesting node's certificate lacks the cluster role private"
    private static let distrust = PeerReply.denied(
        "notices are accepted only from trusted members of the zone")

    let store: ChunkStore
    private let coordinator: FetchCoordinator
    let names: SharedNames
    private let tunnelServer: TunnelServer?
    private let hostingHandler: HostingHandler?
    private let deltaHandler: DeltaHandler?
    let logger: Logger
    private let made: SynthesizedResponses
    /// The IDs of downloads without a digest that were served to peers. The peers' transfers continue under
    /// the same key once the bytes are cached.
    private let given = Mutex(ExpiringCache<ReferenceName, [UInt8]>(limit: 256))
    /// The name under which a blob was last served. A lookup by name spares each piece a query of the index.
    private let publicNames = Mutex(ExpiringCache<Digest, ReferenceName>(limit: 256))
    private let rejections = Mutex(RejectionBudget())

    /// - Parameter tunnelServer: serves the peers that use this node as their parent; nil if it is not a parent.
    package init(
        _ coordinator: FetchCoordinator, names: SharedNames, tunnelServer: TunnelServer? = nil,
        hosting: HostingHandler? = nil, deltas: DeltaHandler? = nil, logger: Logger
    ) {
        (hostingHandler, deltaHandler) = (hosting, deltas)
        self.tunnelServer = tunnelServer
        store = coordinator.store
        made = SynthesizedResponses(coordinator.store, names, clock: coordinator.monotonicClock)
        self.names = names
        self.coordinator = coordinator
        self.logger = logger
    }

    private var clock: any MonotonicClock { coordinator.monotonicClock }

    // MARK: bodies

    package func find(_ request: ContentRequest, for peer: PeerIdentity) async -> FindResult {
        do {
            let found = try await StoreUse.$isRecorded.withValue(
                StoreUse.isRecorded && !isReplication(request)
            ) {
                try await cached(request, for: peer)
            }
            switch found {
            case .notCached:
                if let held = unstored(request, for: peer) { return held }
                return await inFlight(request, for: peer)
            case let result: return result
            }
        } catch {
            logger.error("failed to read \(request) from the store for a peer: \(error)")
            return .notCached
        }
    }

    package func noteRejection(of request: ContentRequest, by peer: PeerIdentity) async throws -> Digest? {
        guard let reference = try await StoreUse.unrecorded({ try await reference(for: request) }),
            reference.access == .public || peer.mayHavePrivate,
            rejections.withLock({ $0.admits(reference.digest, from: peer.id, now: clock.now) })
        else { return nil }
        logger.notice(
            "peer \(peer.id) rejected the bytes of \(reference.name); verifying them before the next use")
        store.markSuspect(reference.digest)
        return reference.digest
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
            let download = given.withLock({ $0.value(for: name, now: clock.now) }),
            coordinator.published(download) == object.digest
        {
            key = .download(download)
        }
        return .cached(CachedBody(object, in: store, metadata: ContentMetadata(reference), transfer: key))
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
            CachedBody(answer.object, metadata: ContentMetadata(answer.reference), transfer: .digest(digest)))
    }

    /// Returns the reference under which a peer may fetch the requested content. The caller checks its
    /// visibility.
    private func reference(for request: ContentRequest) async throws -> Reference? {
        switch (request.subject, request.under) {
        case (.reference(let name), _), (.blob, let name?):
            return try await store.reference(name).flatMap { answers($0, request) ? $0 : nil }
        case (.blob(let digest), nil):
            if let name = publicNames.withLock({ $0.value(for: digest, now: clock.now) }),
                let known = try await StoreUse.$isRecorded.withValue(
                    false, operation: { try await store.reference(name) }),
                answers(known, request)
            {
                return known
            }
            let found = try await store.references(to: digest).first { answers($0, request) }
            if let found {
                publicNames.withLock { $0.set(found.name, for: digest, until: clock.now + .seconds(60)) }
            }
            return found
        }
    }

    private func answers(_ reference: Reference, _ request: ContentRequest) -> Bool {
        guard reference.verified != .unverified else { return false }
        switch (request.subject, request.under) {
        case (.reference(let name), _): return reference.name == name && names.kind(of: name).isImmutable
        case (.blob(let digest), let name?):
            return reference.name == name && reference.digest == digest && names.kind(of: name) != .own
        case (.blob(let digest), nil):
            return reference.digest == digest && reference.access == .public
                && reference.verified == .verified
                && names.kind(of: reference.name).isImmutable
        }
    }

    /// Returns content that the store could not take, and that waits in memory for a neighbor.
    private func unstored(_ request: ContentRequest, for peer: PeerIdentity) -> FindResult? {
        guard let (reference, body) = coordinator.unstored.find(where: { answers($0, request) }) else {
            return nil
        }
        guard reference.access == .public || peer.mayHavePrivate else { return .denied(reason: Self.privacy) }
        return body.served(to: peer.id, as: reference).map { .cached($0) }
    }

    private func inFlight(_ request: ContentRequest, for peer: PeerIdentity) async -> FindResult {
        var refusal: String?
        for download in coordinator.downloads(answering: request, names) {
            // The visibility is unknown until the download has a head.
            guard
                case .success(.streaming(let head))? = try? await download.head.value(
                    until: clock.now + .seconds(1), clock: clock)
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
                    $0.set(download.transferID, for: download.request.name, until: clock.now + .seconds(60))
                }
            }
            return .cached(body)
        }
        return refusal.map { .denied(reason: $0) } ?? .notCached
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

    package func statements(_ request: StatementRequest, for peer: PeerIdentity, isNeighbor: Bool) async
        -> PeerReply
    {
        do {
            switch request {
            case .ask(let name):
                return try await answer(about: name, for: peer, isNeighbor: isNeighbor).map {
                    .ok($0.encoded)
                }
                    ?? .notCached
            case .silence(let upstream):
                guard isNeighbor, coordinator.peers?.trusts(PeerName(peer.id)) == true else {
                    return Self.distrust
                }
                coordinator.outages.received(about: upstream)
                return .ok([])
            case .notice(let name, let answer):
                guard isNeighbor, coordinator.peers?.trusts(PeerName(peer.id)) == true else {
                    return Self.distrust
                }
                if names.stated(name)?.kind(of: name) == .mutable {
                    try await coordinator.note(later: answer, for: name)
                }
                return .ok([])
            }
        } catch {
            logger.log(level: .ofUnstored(error), "failed to answer a peer about a mutable name: \(error)")
            return .failed("the peer's store failed")
        }
    }

    /// Returns what this node would serve for a name during an outage. Answers from peers stay in the zone.
    private func answer(about name: ReferenceName, for peer: PeerIdentity, isNeighbor: Bool) async throws
        -> NameStatement?
    {
        guard let sharing = names.stated(name) else { return nil }
        var own = sharing.kind(of: name) == .own ? nil : try await coordinator.ownAnswer(for: name)
        if let unstored = coordinator.unstored.find(where: { $0.name == name })?.reference,
            own.map({ $0.reference.checked < unstored.checked }) ?? true
        {
            own = OwnAnswer(reference: unstored, isNotFound: false)
        }
        if let current = own, !current.isNotFound,
            let earlier = await sharing.substitute(for: current.reference, in: coordinator)
        {
            own = OwnAnswer(reference: earlier, isNotFound: false)
        }
        if own?.reference.isFromPeers == true, !isNeighbor { own = nil }
        if own?.isNotFound ?? true,
            let synthesized = try await made.answer(to: name, includesPrivate: peer.mayHavePrivate)
        {
            return NameStatement(datedOnly: synthesized.reference)
        }
        guard let own, own.reference.verified != .unverified,
            own.reference.access == .public || peer.mayHavePrivate
        else { return nil }
        var statement = own.statement(at: coordinator.clockReading)
        if try await isOperatorsImport(own.reference, sharing) { statement.observation.isImported = true }
        return statement
    }

    /// Hosted tags and those of rollouts have the origin of an import too. Their copies must not outlive them.
    private func isOperatorsImport(_ reference: Reference, _ sharing: any StatedNameSharing) async throws
        -> Bool
    {
        guard reference.origin == .imported, !store.isHosted(reference.digest),
            let subject = sharing.copy(of: reference.name, in: coordinator), subject.isImportable
        else { return false }
        guard try await store.isPinned(reference.name) else { return true }
        return try await store.peekReference(subject.link(to: reference.digest))?.origin == .imported
    }

    // MARK: delta

    package func layerDelta(_ request: [UInt8], for peer: PeerIdentity) async -> PeerReply {
        await deltaHandler?(request, peer, self) ?? .unsupported
    }
}
