package import Bandwidth
internal import FetchPlanning
package import Gossip
package import Support
internal import Synchronization

/// A `PeerCaller` that applies the bandwidth limit to calls to other zones, leaves calls within the zone
/// unthrottled, counts the received bytes, and measures the members.
package struct ThrottledPeerCaller: PeerCaller {
    private let caller: any PeerCaller
    private let bandwidth: BandwidthLimiter
    private let meter: SourceMeter
    private let isNeighbour: @Sendable (NodeID) -> Bool
    private let links: LinkWindows
    private let begun: PartialPieceStore
    private let slow: SlowResponses

    package init(
        _ caller: any PeerCaller, bandwidth: BandwidthLimiter, meter: SourceMeter? = nil,
        clock: any MonotonicClock = ContinuousClock(),
        isNeighbour: @escaping @Sendable (NodeID) -> Bool
    ) {
        self.caller = caller
        self.bandwidth = bandwidth
        self.meter = meter ?? SourceMeter(clock: clock)
        self.isNeighbour = isNeighbour
        links = LinkWindows(clock: clock)
        begun = PartialPieceStore(clock: clock)
        slow = SlowResponses(clock: clock)
    }

    package func call(
        _ request: PeerRequest, of peer: NodeID, within timeout: CallTimeout
    ) async throws(PeerFailure) -> PeerReply {
        // A claim is held for seconds, and must not count as a download to which others yield.
        if case .service(.leases, _) = request {
            return try await caller.call(request, of: peer, within: timeout)
        }
        guard !isNeighbour(peer) else { return try await call(request, of: peer, within: timeout, over: nil) }
        if case .bytes(let contentRequest, let transfer, let range) = request {
            var piece =
                begun.remove(transfer, at: range.lowerBound, from: peer).flatMap {
                    $0.range == range ? $0 : nil
                }
                ?? PartialPiece(range)
            let failure = await complete(&piece, contentRequest, transfer, of: peer, within: timeout)
            if let whole = piece.whole { return .ok(whole) }
            begun.keep(piece, of: transfer, from: peer)
            return try failure?.get() ?? .failed("the request was canceled")
        }
        let stream = bandwidth.stream(expecting: slow.contains(request) ? nil : request.expectedBytes)
        if request.bringsContent { await stream.waitForBandwidth() }
        return try await call(request, of: peer, within: timeout, over: stream)
    }

    package var begunPieces: PartialPieceStore? { begun }

    package func isNear(_ peer: NodeID) -> Bool { isNeighbour(peer) }

    package var remotePartLimit: Int64 { bandwidth.grain }

    package func part(
        _ range: Range<Int64>, of request: ContentRequest, _ transfer: TransferKey, from peer: NodeID,
        within timeout: CallTimeout
    ) async throws(PeerFailure) -> PeerReply {
        let request = PeerRequest.bytes(request, transfer, range)
        guard !isNeighbour(peer) else {
            if range.count == PeerExchange.pieceLength {
                return try await call(request, of: peer, within: timeout, over: nil)
            }
            return try await outlastingCancellation {
                await answer(to: request, of: peer, within: timeout, over: nil)
            }
        }
        let turn = links.begin(of: ArrivingBytes.current.map { ObjectIdentifier($0) }, at: peer)
        let (stream, question) = await admit(range, of: turn, at: peer)
        links.asked(turn, at: peer)
        guard !Task.isCancelled else {
            links.end(question, at: peer, isAnswered: false)
            throw .closed("the request was canceled")
        }
        return try await outlastingCancellation {
            let result = await answer(to: request, of: peer, within: timeout, over: stream)
            links.end(question, at: peer, isAnswered: result.covers(range))
            return result
        }
    }

    /// Waits until the bandwidth limit and the link's window allow a request to another zone.
    private func admit(_ range: Range<Int64>, of turn: LinkWindows.Piece, at peer: NodeID) async -> (
        ThrottledStream, LinkWindow.Query
    ) {
        let stream = bandwidth.stream(expecting: Int64(range.count))
        await stream.waitForBandwidth()
        return (stream, await links.waitForWindow(for: Int64(range.count), of: turn, at: peer))
    }

    /// Runs a call that continues if the caller is canceled. The member sends its reply anyway, and that of a member
    /// that was too slow for a transfer is the only measurement of it.
    private func outlastingCancellation(
        _ call: @escaping @Sendable () async -> Result<PeerReply, PeerFailure>
    )
        async throws(PeerFailure) -> PeerReply
    {
        let result = OneShot<Result<PeerReply, PeerFailure>>()
        if !Task.isCancelled { Task { result.fulfil(await call()) } }
        guard let result = try? await result.value() else { throw .closed("the request was canceled") }
        return try result.get()
    }

    /// - Parameter stream: nil for a neighbor.
    private func call(
        _ request: PeerRequest, of peer: NodeID, within timeout: CallTimeout, over stream: ThrottledStream?
    ) async throws(PeerFailure) -> PeerReply {
        let asked = meter.now
        let reply = try await caller.call(request, of: peer, within: timeout)
        if case .ok(let bytes) = reply {
            stream?.recordReceived(bytes.count)
            if let evidence = request.evidence {
                meter.noteReply(bytes.count, evidence, from: peer, asked: asked)
            }
        }
        if case .busy = reply { slow.add(request) }
        return counted(reply, to: request, from: stream == nil ? .neighbour : .otherZone)
    }

    private func counted(_ reply: PeerReply, to request: PeerRequest, from trafficSource: TrafficSource)
        -> PeerReply
    {
        // Responses from a parent are counted as upstream traffic.
        if case .tunnel = request { return reply }
        // A measurement of the link is not content.
        if case .service(.storeProfile, _) = request { return reply }
        // No client asked for a copy, so it saves nothing.
        if CopyTraffic.isReceiving { return reply }
        if case .ok(let bytes) = reply { bandwidth.received.add(trafficSource, bytes.count) }
        return reply
    }

    /// Fetches the missing bytes of a piece in small parts. A single request would block other traffic on a
    /// slow WAN link, exceed the call timeout, and be lost entirely if the link failed.
    /// - Returns: the failure, if the piece is still incomplete.
    private func complete(
        _ piece: inout PartialPiece, _ request: ContentRequest, _ transfer: TransferKey, of peer: NodeID,
        within timeout: CallTimeout
    ) async -> Result<PeerReply, PeerFailure>? {
        let windowPiece = links.begin(of: nil, at: peer)
        return await withTaskGroup(of: (Range<Int64>, Result<PeerReply, PeerFailure>).self) { group in
            let broken = Flag()
            for gap in piece.gaps {
                var start = gap.lowerBound
                while start < gap.upperBound, !broken.isSet.load(ordering: .relaxed) {
                    let part =
                        start..<min(start + min(bandwidth.grain, links.grain(of: peer)), gap.upperBound)
                    start = part.upperBound
                    let (stream, question) = await admit(part, of: windowPiece, at: peer)
                    group.addTask {
                        let result = await answer(
                            to: .bytes(request, transfer, part), of: peer, within: timeout, over: stream)
                        // Set the flag before the next part is admitted.
                        if !result.covers(part) { broken.isSet.store(true, ordering: .relaxed) }
                        links.end(question, at: peer, isAnswered: result.covers(part))
                        return (part, result)
                    }
                }
            }
            links.asked(windowPiece, at: peer)
            var failure: Result<PeerReply, PeerFailure>?
            for await (part, result) in group {
                if result.covers(part), case .success(.ok(let bytes)) = result {
                    piece.add(bytes, at: part.lowerBound, from: peer)
                } else {
                    failure = failure ?? result
                }
            }
            return failure
        }
    }

    private func answer(
        to request: PeerRequest, of peer: NodeID, within timeout: CallTimeout, over stream: ThrottledStream?
    ) async -> Result<PeerReply, PeerFailure> {
        do throws(PeerFailure) {
            return .success(try await call(request, of: peer, within: timeout, over: stream))
        } catch {
            return .failure(error)
        }
    }

    /// Tracks the requests that a parent has to fetch first, so that bandwidth is reserved for each response
    /// only once.
    private final class SlowResponses: Sendable {
        private let requests = Mutex(ExpiringCache<TunneledRequest, Void>(limit: 256))
        private let clock: any MonotonicClock

        init(clock: any MonotonicClock) { self.clock = clock }

        func add(_ request: PeerRequest) {
            guard case .tunnel(let request) = request else { return }
            requests.withLock { $0.set((), for: request, until: clock.now + .seconds(10)) }
        }

        func contains(_ request: PeerRequest) -> Bool {
            guard case .tunnel(let request) = request else { return false }
            return requests.withLock { $0.value(for: request, now: clock.now) != nil }
        }
    }

    private final class Flag: Sendable {
        let isSet = Atomic(false)
    }
}

extension Result<PeerReply, PeerFailure> {
    /// Returns whether the reply contains exactly the requested number of bytes.
    fileprivate func covers(_ range: Range<Int64>) -> Bool {
        if case .success(.ok(let bytes)) = self { bytes.count == range.count } else { false }
    }
}

extension PeerRequest {
    /// Whether the reply can carry content rather than just a short message.
    fileprivate var bringsContent: Bool {
        switch self {
        case .find(_, _, _, _, let wantsBytes, _): wantsBytes
        case .bytes, .recipe, .chunks, .layerDelta, .tunnel: true
        case .exchange, .statement, .ping, .trial, .hosting, .service: false
        }
    }

    /// What the time of a large reply says about the link, or nil if it says nothing.
    fileprivate var evidence: RateEstimate.Evidence? {
        switch self {
        case .bytes: .stored
        case .layerDelta, .service: .prepared
        case .tunnel: .relayed
        case .find, .recipe, .chunks, .exchange, .statement, .ping, .trial, .hosting: nil
        }
    }

    fileprivate var expectedBytes: Int64? {
        switch self {
        case .bytes(_, _, let range): Int64(range.count)
        // A nonzero offset continues a large body; most bodies requested from the start are small.
        case .tunnel(let request) where request.offset > 0: request.count
        default: nil
        }
    }
}
