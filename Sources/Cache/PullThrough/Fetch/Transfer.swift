import ChunkStore
import FetchPlanning
import Gossip
import NIOCore
import PeerExchange
import Support
import Upstream

/// Performs the steps of a download's plan: writes bytes from peers and sources into the store, then
/// publishes the body.
struct Transfer {
    let download: Download
    let feed: VerifierFeed
    /// The body's size as known when the readers were admitted.
    var total: Int64?
    var ingest: Ingest?
    var relay: Relay?
    /// The relayed bytes, held for a neighbor.
    var unstored: UnstoredBody?
    /// The reason why the disk accepts no more writes.
    var refusal = StoreError.noSpace
    var nodes: (any PeerBody)?
    /// The response of the last source tried, and its bytes that are not processed yet.
    var answer: UpstreamResponse?
    var pending: ByteBuffer?
    var metered: MeteredResponse?
    /// The requested end of that response, if it only fills a gap.
    var gapEnd: Int64?
    /// The source that was unreachable in the last attempt to resume.
    var unreachable: (source: Int, failure: UpstreamFailure)?
    /// The current origin of the bytes.
    var trafficSource = Origin.upstream("")
    /// Held while bytes come from outside the zone, so that peers wait for this node.
    var lease: (any PeerLease)?
    /// The members of other zones that this node has followed until they failed or were outpaced.
    var abandoned: Set<NodeID> = []
    /// The peers that gossip has named as holders so far.
    var knownHolders: Set<SourceID> = []
    /// Whether this transfer has waited for gossip to announce a neighbor's copy.
    var hasAwaitedCopy = false

    /// - Parameter remains: the partial download left by an earlier transfer.
    init(_ download: Download, _ feed: VerifierFeed, _ remains: Ingest?) {
        (self.download, self.feed, ingest) = (download, feed, remains)
        if remains != nil { download.contributors.add("an earlier transfer") }
    }

    var coordinator: FetchCoordinator { download.coordinator }
    var request: FetchRequest { download.request }

    mutating func run() async throws {
        defer {
            relinquish()
            unstored?.release()
        }
        var event = PullPlan.Event.start(contiguousEnd: ingest?.contiguousEnd, size: ingest?.size)
        while true {
            switch download.next(event) {
            case .askNodes(let localZoneFailed): event = await askNodes(localZoneFailed)
            case .fetchFromNodes where relay != nil: event = try await relayFromNodes()
            case .fetchFromNodes: event = await fetchFromNodes()
            case .ask(let attempt):
                event = await open(attempt)
                if case .failed = event, await findLateHolders() {
                    download.state.withLock { $0.plan.noteLateHolder() }
                }
            case .begin(let size): event = try await begin(size)
            case .compare(let end): event = try await compare(upTo: end)
            case .read(let range): event = try await read(range)
            case .switchToRelay(let offset):
                try await switchToRelay(from: offset)
                event = .done
            case .drop:
                download.state.withLock { $0.ingest = nil }
                await ingest.take()?.abandon()
                event = .done
            case .waitForSlot(let pause):
                relinquish()
                lease = nil
                fallthrough
            case .wait(let pause):
                // The download's own task is never canceled.
                try? await Task.sleep(for: pause)
                event = .done
            case .waitForDemand(let timeout):
                relinquish()
                event = await download.waitForDemand(for: timeout) ? .done : .timedOut
            case .finish(let size): return try await finish(size)
            case .giveUp(let end): throw failure(end)
            }
        }
    }

    /// Closes the current response.
    mutating func relinquish() {
        answer?.body.cancel()
        (answer, pending, gapEnd, metered) = (nil, nil, nil, nil)
    }

    private func failure(_ end: PullPlan.End) -> FetchFailure {
        switch end {
        case .failed(let failure): return FetchFailure(failure)
        case .busy(let failure): return failure == .cancelled ? .cancelled : .holdersBusy(failure)
        case .unwanted: return .cancelled
        case .contradicted(let source, let offset):
            download.suspect()
            let other = request.sources[source].member.name
            return .bytesDiffer(
                first: download.contributors.names.last { $0 != other } ?? "an earlier response",
                second: other,
                at: offset)
        }
    }
}

extension Ingest {
    /// The end of the contiguous prefix that starts at offset 0.
    package var contiguousEnd: Int64 { present.first.map { $0.lowerBound == 0 ? $0.upperBound : 0 } ?? 0 }
}
