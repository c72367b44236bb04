import ChunkStore
import PeerExchange
import Support
import Synchronization

/// The neighbors' unfinished downloads of a blob that is about to be fetched from outside the zone
/// (Sources/Cache/sources.md).
///
/// They are copied only after a complete source has agreed to serve the blob and has offered no delta.
final class NeighborPartials: Sendable {
    private struct State {
        /// Nil until the neighbors have been asked, which happens once.
        var waiting: [PartialTransfer]?
        /// Those that have sent bytes.
        var used: [PartialTransfer] = []
        var wereFound = false
        /// Whether `waiting` has only public partials.
        var arePublic = false
    }

    /// How long a response waits for the verification of a body that has such bytes. If they turn out to be wrong
    /// within that time, the client gets the next attempt instead of an aborted response.
    static let holdback = Duration.seconds(5)
    /// Fewer bytes than this are not worth another request to the source.
    private static let worthCopying: Int64 = 128 << 10

    private let state = Mutex(State())

    /// Whether the download has found bytes to copy.
    var wereFound: Bool { state.withLock { $0.wereFound } }
    var areWaiting: Bool { state.withLock { $0.waiting?.isEmpty == false } }
    var wereUsed: Bool { state.withLock { !$0.used.isEmpty } }

    /// Asks the neighbors, unless that has been done before.
    /// - Returns: whether they have bytes that `ingest` lacks.
    func find(for download: Download, having ingest: Ingest?) async -> Bool {
        let (request, coordinator) = (download.request, download.coordinator)
        guard let expected = request.expected, let wanted = request.peers, download.prefersPeers,
            request.size ?? .max > PeerExchange.pieceLength,
            state.withLock({ $0.waiting == nil }), download.relay == nil, download.window == nil,
            coordinator.wrongPartials.withLock({ $0.value(for: expected, now: download.clock.now) == nil })
        else { return false }
        let present = ingest?.present ?? []
        let found = await (coordinator.peers?.partials(of: wanted.ask) ?? []).filter {
            $0.count(beyond: present) >= Self.worthCopying
        }
        state.withLock { ($0.waiting, $0.wereFound) = (found, !found.isEmpty) }
        return !found.isEmpty
    }

    /// Takes the next of the neighbors that `find` has found.
    /// - Parameter followsPeer: whether a peer, and not a server, has agreed to serve the blob.
    func next(for download: Download, size: Int64?, followsPeer: Bool) async -> Supply? {
        let isUnchecked = state.withLock { $0.waiting?.isEmpty == false && !$0.arePublic }
        if followsPeer, isUnchecked, !download.isPrivate, let digest = download.request.expected {
            // A holder's word must not make private bytes public. A request without a name finds only public ones.
            let open = await download.coordinator.peers?.partials(of: ContentRequest(.blob(digest))) ?? []
            state.withLock { state in
                state.waiting = open
                state.arePublic = true
            }
        }
        return state.withLock { state in
            state.waiting?.removeAll { $0.offered.size != size }
            guard state.waiting?.isEmpty == false, let partial = state.waiting?.removeFirst() else {
                return nil
            }
            return Supply(partial: partial, download: download)
        }
    }

    /// The bytes of one neighbor's unfinished download.
    struct Supply: ByteSupply {
        let partial: PartialTransfer
        let download: Download

        func run(into sink: DownloadSink) async {
            guard let file = sink.file else { return }
            let before = file.presentCount
            // The neighbor may have these bytes from any member.
            download.relies(on: nil)
            await partial.run(into: file)
            let gained = file.presentCount - before
            guard gained > 0 else { return }
            download.partials.state.withLock { $0.used.append(partial) }
            download.contributors.add(PeerName(partial.node).description)
            download.changeChoice { $0.served[.member(partial.node), default: 0] += gained }
        }
    }

    /// Withdraws the copied bytes after the blob has failed verification. The source may be at fault instead, so no
    /// neighbor is penalized.
    func reject(of download: Download) async {
        let used = state.withLock { $0.used }
        guard let expected = download.request.expected, !used.isEmpty else { return }
        download.coordinator.wrongPartials.withLock {
            $0.set((), for: expected, until: download.clock.now + .seconds(600))
        }
        for partial in used { await partial.reject() }
    }
}

extension Download {
    /// Waits a limited time for the verification of a body with bytes from `partials`.
    /// - Returns: whether they were rejected, so that another attempt avoids them.
    func failsWithPartials() async -> Bool {
        guard partials.wereFound else { return false }
        try? await settled.value(until: clock.now + NeighborPartials.holdback, clock: clock)
        guard case .failure(.mismatch)? = proven.current else { return false }
        return partials.wereUsed
    }
}
