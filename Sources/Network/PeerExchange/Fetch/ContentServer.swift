internal import ChunkStore
package import Gossip
package import Logging
package import Support
internal import Synchronization

/// Serves peers' content requests from this node's local content.
package final class ContentServer: Sendable {
    private let content: any LocalContent
    private let pieceLists: PieceListStore
    private let credentials: ClusterCredentials
    private let streamsAtOnce: Int
    private let pace: UploadRateLimiter
    private let revocations: RevocationAge?
    private let services: PeerServices
    private let running = Mutex(0)
    private let desk: TunneledRequestQueue
    private let logger: Logger

    package init(
        content: any LocalContent, pieceLists: PieceListStore, credentials: ClusterCredentials,
        limits: SessionLimits, services: PeerServices = PeerServices(),
        revocations: RevocationAge? = nil, clock: any MonotonicClock = ContinuousClock(), logger: Logger
    ) {
        self.services = services
        self.revocations = revocations
        self.content = content
        self.pieceLists = pieceLists
        self.credentials = credentials
        streamsAtOnce = limits.streamsAtOnce
        pace = UploadRateLimiter(rate: limits.uploadRate, clock: clock)
        desk = TunneledRequestQueue(clock: clock)
        self.logger = logger
    }

    package func answer(_ request: PeerRequest, for peer: PeerIdentity) async -> PeerReply {
        guard services.copyTraffic.isSending(to: peer.id) else { return await reply(to: request, for: peer) }
        switch request {
        case .find, .bytes, .statement, .service:
            return await StoreUse.unrecorded { await reply(to: request, for: peer) }
        default: return await reply(to: request, for: peer)
        }
    }

    private func reply(to request: PeerRequest, for peer: PeerIdentity) async -> PeerReply {
        let isTrusted = revocations?.isRecent ?? true
        let peer = isTrusted ? peer : peer.withoutRoles
        do {
            switch request {
            case .exchange, .trial: return .unsupported
            case .ping: return .ok([])
            case .find(
                let contentRequest, let knownBytes, let knownPieces, let timeout, let wantsBytes,
                let wantsStates):
                return try await find(
                    contentRequest, for: peer, knownBytes: knownBytes, knownPieces: knownPieces,
                    timeout: .milliseconds(Int64(min(timeout, 1000))), wantsBytes: wantsBytes,
                    wantsStates: wantsStates)
            case .bytes(let contentRequest, let transfer, let range):
                return try await streaming { try await bytes(contentRequest, transfer, range, for: peer) }
            // Earlier releases ask for the chunks of a module zip, and fetch all of it after this reply.
            case .recipe, .chunks: return .notCached
            case .tunnel(let request):
                return await desk.reply(to: request, for: peer.id) { [content, pace] in
                    guard let reply = await content.tunnel(request, for: peer) else { return .unsupported }
                    await pace.waitToSend(reply.body.count)
                    return .ok(reply.encoded)
                }
            case .layerDelta(let bytes):
                let reply = await content.layerDelta(bytes, for: peer)
                if case .ok(let bytes) = reply { await pace.waitToSend(bytes.count) }
                return reply
            case .hosting(let bytes):
                guard peer.mayHavePrivate else {
                    return .denied("hosted content requires the cluster role `private`")
                }
                return await content.hosting(bytes, for: peer)
            case .service(.statements, _) where !isTrusted, .statement where !isTrusted:
                return .denied(
                    "the serving node's revocation list is too old; run `edgenode cluster revoke --renew`")
            case .service(.statements, let bytes):
                guard let request = try StatementRequest(parsing: bytes) else { return .unsupported }
                return await content.statements(request, for: peer, isNeighbor: peer.zone == credentials.zone)
            case .service(.partials, let bytes):
                guard let request = try PartialRequest(parsing: bytes) else { return .unsupported }
                return try await streaming {
                    let reply = try await content.partial(request, for: peer)
                    if case .ok(let bytes) = reply { await pace.waitToSend(bytes.count) }
                    return reply
                }
            case .service(.rejections, let bytes):
                var reader = WireReader(bytes)
                if let digest = try await content.noteRejection(of: ContentRequest(from: &reader), by: peer) {
                    pieceLists.forgetOwn(.digest(digest))
                }
                return .ok([])
            case .service(let service, let bytes): return await services.answer(service, bytes, for: peer)
            case .statement(let name):
                guard let reference = await content.statement(for: name, for: peer) else { return .notCached }
                return .ok(SignedStatement(reference, credentials: credentials).encoded)
            }
        } catch {
            logger.warning("failed to serve peer \(peer.id): \(error)")
            return .failed("the peer failed to read the content")
        }
    }

    private func find(
        _ request: ContentRequest, for peer: PeerIdentity, knownBytes: Int64, knownPieces: Int,
        timeout: Duration,
        wantsBytes: Bool, wantsStates: Bool
    ) async throws -> PeerReply {
        switch await content.find(request, for: peer) {
        case .notCached: return .notCached
        case .denied(let reason): return .denied(reason)
        case .cached(let body):
            if !body.isComplete, timeout > .zero { await body.waitForMore(than: knownBytes, within: timeout) }
            var found = FindResponse(
                metadata: body.metadata, transfer: body.transfer, isComplete: body.isComplete,
                isFed: body.isFed, isFollowing: body.isFollowing,
                present: body.shown)
            if wantsBytes, body.isComplete, let size = body.metadata.size,
                size <= Int64(FindResponse.inlineLimit)
            {
                found.bytes = try await body.read(0..<size)
            } else if let size = body.metadata.size, knownPieces < PieceList.pieceCount(of: size) {
                found.pieces = try await pieceLists.part(
                    of: body, after: knownPieces, allowsStates: wantsStates)
                if found.pieces == nil, body.isComplete, pieceLists.isHashing(body.transfer) {
                    return .busy(100)
                }
            }
            return .ok(found.encoded)
        }
    }

    /// Runs disk- and network-intensive work under a concurrency limit, and returns `busy` when it is
    /// reached.
    private func streaming(_ work: () async throws -> PeerReply) async throws -> PeerReply {
        let isTaken = running.withLock { running in
            guard running < streamsAtOnce else { return false }
            running += 1
            return true
        }
        guard isTaken else { return .busy(200) }
        defer { running.withLock { $0 -= 1 } }
        return try await work()
    }

    private func bytes(
        _ request: ContentRequest, _ transfer: TransferKey, _ range: Range<Int64>, for peer: PeerIdentity
    ) async throws -> PeerReply {
        switch await content.find(request, for: peer) {
        case .notCached: return .notCached
        case .denied(let reason): return .denied(reason)
        case .cached(let body):
            guard body.transfer == transfer else { return .failed("the content is no longer available") }
            let isThere =
                body.isComplete && range.upperBound <= body.metadata.size ?? 0
                || body.present.contains {
                    $0.lowerBound <= range.lowerBound && range.upperBound <= $0.upperBound
                }
            guard let bytes = isThere ? try await body.read(range) : body.begun(range) else {
                return .notCached
            }
            await pace.waitToSend(bytes.count)
            body.noteSent(range)
            return .ok(bytes)
        }
    }
}

/// Limits the upload rate to peers.
final class UploadRateLimiter: Sendable {
    private let rate: Int64
    private let next: Mutex<ContinuousClock.Instant>
    private let clock: any MonotonicClock

    /// - Parameter rate: bytes per second; 0 means unlimited.
    init(rate: Int64, clock: any MonotonicClock) {
        self.rate = rate
        self.clock = clock
        next = Mutex(clock.now)
    }

    /// Waits until `count` bytes may be sent.
    func waitToSend(_ count: Int) async {
        guard rate > 0 else { return }
        let turn = next.withLock { next in
            let start = max(next, clock.now)
            next = start + .seconds(Double(count) / Double(rate))
            return start
        }
        try? await clock.sleep(until: turn, tolerance: nil)
    }
}
