import ChunkStore
import PeerExchange
import Support

/// An in-flight body as served to a peer. It subscribes to the download, so that the download continues while
/// the peer needs it.
final class DownloadBody: LocalBody {
    let metadata: ContentMetadata
    let transfer: TransferKey
    private let ingest: Ingest
    private let subscription: Download.Subscription
    /// The visibility that was reported to the peer.
    private let isPrivate: Bool

    /// Returns nil if the download accepts no more readers, or if its bytes are only relayed through memory.
    init?(_ download: Download, head: BodyHead) {
        guard download.relay == nil,
            let subscription = download.subscribe(for: download.request.name, isPeer: true)
        else { return nil }
        download.handle(.peerAsked)
        download.handle(.wantsAll)
        guard let ingest = download.state.withLock({ $0.relay == nil ? $0.ingest : nil }) else { return nil }
        self.subscription = subscription
        self.ingest = ingest
        let expected = download.request.expected
        transfer = expected.map { .digest($0) } ?? .download(download.transferID)
        let now = download.coordinator.clock.now
        isPrivate = download.isPrivate
        metadata = ContentMetadata(
            digest: expected, size: head.total, access: isPrivate ? .private : .public,
            verified: expected == nil ? .unverified : .verified, contentType: download.request.contentType,
            origin: head.source, learned: now, checked: now)
    }

    var isComplete: Bool {
        if case .success(let size) = subscription.download.proven.current {
            ingest.presentCount == size
        } else {
            false
        }
    }

    var isFed: Bool { subscription.download.state.withLock { $0.plan.isFed } }

    var isFollowing: Bool {
        subscription.download.arriving.isSupplied
            && subscription.download.state.withLock { $0.plan.isFromPeers }
    }

    var present: [Range<Int64>] { ingest.present }

    var arriving: Int64 { subscription.download.arriving.count }

    var hasFailed: @Sendable () -> Bool {
        { [proven = subscription.download.proven] in if case .failure = proven.current { true } else { false }
        }
    }

    func read(_ range: Range<Int64>) async throws -> [UInt8] {
        // If the body has become private, the peer must request it again: it may lack access, or must learn
        // the new visibility.
        guard isPrivate || !subscription.download.isPrivate else { throw FetchFailure.cancelled }
        return try await ingest.read(range)
    }

    func pieceStates() async throws -> PieceStates? { ingest.pieceStates }

    func begun(_ range: Range<Int64>) -> [UInt8]? {
        isPrivate || !subscription.download.isPrivate ? subscription.download.arriving.read(range) : nil
    }

    func waitForMore(than count: Int64, within timeout: Duration) async {
        guard ingest.presentCount <= count, !isComplete else { return }
        let (ingest, contiguousEnd) = (ingest, ingest.contiguousEnd)
        let clock = subscription.download.clock
        await withTaskGroup(of: Void.self) { group in
            group.addTask { _ = try? await ingest.available(contiguousEnd..<contiguousEnd + 1) }
            group.addTask { try? await clock.sleep(for: timeout) }
            await group.next()
            group.cancelAll()
        }
    }
}

extension FetchCoordinator {
    /// Returns the in-flight downloads that match a peer's request.
    func downloads(answering request: ContentRequest, _ names: SharedNames) -> [Download] {
        runningFlights.filter { download in
            switch (request.subject, request.under) {
            case (.reference(let name), _):
                names.kind(of: name).isImmutable && download.request.name == name
                    && download.request.expected == nil
            case (.blob(let digest), let name?):
                download.request.expected == digest && download.isKnown(as: name)
            case (.blob(let digest), nil):
                // Whether the body is public is known only once the download has a head.
                download.request.expected == digest
            }
        }
    }
}

extension Download {
    /// Returns whether the body was requested on this node under `name`.
    func isKnown(as name: ReferenceName) -> Bool {
        request.name == name || state.withLock { $0.otherNames.contains(name) }
    }
}
