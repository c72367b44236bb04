import ChunkStore
import FetchPlanning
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
    }

    /// How long a response waits for the verification of a body that has such bytes. If they turn out to be wrong
    /// within that time, the client gets the next attempt instead of an aborted response.
    static let holdback = Duration.seconds(5)
    /// Fewer bytes than this are not worth another request to the source.
    private static let worthCopying: Int64 = 128 << 10

    private let state = Mutex(State())

    /// Whether the download has found bytes to copy.
    var wereFound: Bool { state.withLock { $0.wereFound } }
    var wereUsed: Bool { state.withLock { !$0.used.isEmpty } }

    /// Asks the neighbors, unless that has been done before.
    /// - Returns: whether they have bytes that `ingest` lacks.
    func find(for download: Download, having ingest: Ingest?) async -> Bool {
        let (request, coordinator) = (download.request, download.coordinator)
        guard let expected = request.expected, let wanted = request.peers, download.prefersNodes,
            request.size ?? .max > PeerExchange.pieceLength,
            state.withLock({ $0.waiting == nil }), download.state.withLock({ $0.relay == nil }),
            coordinator.wrongPartials.withLock({ $0.value(for: expected, now: .now) == nil })
        else { return false }
        let present = ingest?.present ?? []
        let found = await (coordinator.peers?.partials(of: wanted.ask) ?? []).filter {
            $0.count(beyond: present) >= Self.worthCopying
        }
        state.withLock { ($0.waiting, $0.wereFound) = (found, !found.isEmpty) }
        return !found.isEmpty
    }

    /// Copies the bytes that `find` has found. A neighbor is left when a complete source would be much sooner.
    /// - Parameter holder: the member of another zone that serves the rest; nil if a server does.
    func copy(into ingest: Ingest, for download: Download, before holder: SourceEstimate? = nil) async {
        // A copy that is canceled for a delta continues if the delta is given up.
        defer { if !Task.isCancelled { state.withLock { $0.waiting?.removeAll() } } }
        var partials = state.withLock { $0.waiting ?? [] }
        if holder != nil, !partials.isEmpty, !download.isPrivate, let digest = download.request.expected {
            // A holder's word must not make private bytes public. A request without a name finds only public ones.
            partials = await download.coordinator.peers?.partials(of: ContentRequest(.blob(digest))) ?? []
        }
        for partial in partials where partial.offered.size == ingest.size {
            let before = ingest.presentCount
            await withTaskGroup(of: Void.self) { group in
                group.addTask { await partial.run(into: ingest) }
                group.addTask {
                    if let holder {
                        await Self.waitUntil(holder, outpaces: partial, ingest, download.coordinator.meter)
                    } else if let challenge = ServerChallenge(to: Body(partial), in: download) {
                        _ = await challenge.wait(for: ingest) { ingest.presentCount }
                    } else {
                        try? await OneShot<Void>().value()
                    }
                }
                await group.next()
                group.cancelAll()
            }
            guard ingest.presentCount > before else { continue }
            state.withLock { $0.used.append(partial) }
            download.contributors.add(PeerName(partial.node).description)
            download.changeChoice {
                $0.served[.member(partial.node), default: 0] += ingest.presentCount - before
            }
        }
    }

    private static func waitUntil(
        _ holder: SourceEstimate, outpaces partial: PartialTransfer, _ ingest: Ingest, _ meter: SourceMeter
    ) async {
        var (holder, neighbor) = (holder, partial.estimate)
        // A peer has no trial, so an unmeasured one counts with the rate that the ranking presumes.
        let size = partial.offered.size
        holder.rate = holder.rate ?? Double(size) / holder.presumedSeconds(for: size)
        var pace = TransferPace(from: neighbor)
        repeat {
            pace.observe(ingest.presentCount, now: meter.now)
            guard let rate = pace.rate else { continue }
            neighbor.rate = rate
            if meter.ranking.outpaces(holder, neighbor, for: partial.count(beyond: ingest.present)) { return }
        } while (try? await Task.sleep(for: .milliseconds(100))) != nil
    }

    /// Withdraws the copied bytes after the blob has failed verification. The source may be at fault instead, so no
    /// neighbor is penalized.
    func reject(of download: Download) async {
        let used = state.withLock { $0.used }
        guard let expected = download.request.expected, !used.isEmpty else { return }
        download.coordinator.wrongPartials.withLock { $0.set((), for: expected, until: .now + .seconds(600)) }
        for partial in used { await partial.reject() }
    }

    /// A neighbor's partial as the peers of a `ServerChallenge`.
    private struct Body: PeerBody {
        let partial: PartialTransfer

        init(_ partial: PartialTransfer) { self.partial = partial }

        var peer: PeerName { PeerName(partial.node) }
        var estimate: SourceEstimate? { partial.estimate }
        var metadata: ContentMetadata {
            ContentMetadata(
                digest: nil, size: partial.offered.size, access: .private, verified: .unverified,
                origin: peer.origin, learned: .distantPast, checked: .distantPast)
        }

        func run(into ingest: Ingest, reading: @escaping @Sendable () -> Int64) async {
            await partial.run(into: ingest)
        }
    }
}

extension Download {
    /// Waits a limited time for the verification of a body with bytes from `partials`.
    /// - Returns: whether they were rejected, so that another attempt avoids them.
    func failsWithPartials() async -> Bool {
        guard partials.wereFound,
            case .failure(.mismatch)? = try? await proven.value(within: NeighborPartials.holdback)
        else { return false }
        return partials.wereUsed
    }
}
