package import Bandwidth
package import Gossip
internal import Support
internal import Synchronization

/// A `PeerCaller` that applies the bandwidth limit to calls to other zones, leaves calls within the zone
/// unthrottled, and counts the received bytes.
package struct ThrottledPeerCaller: PeerCaller {
    private let caller: any PeerCaller
    private let bandwidth: BandwidthLimiter
    private let isNeighbour: @Sendable (NodeID) -> Bool
    private let links = LinkWindows()
    private let begun = PartialPieceStore()
    private let slow = SlowResponses()

    package init(
        _ caller: any PeerCaller, bandwidth: BandwidthLimiter,
        isNeighbour: @escaping @Sendable (NodeID) -> Bool
    ) {
        (self.caller, self.bandwidth, self.isNeighbour) = (caller, bandwidth, isNeighbour)
    }

    package func call(
        _ request: PeerRequest, of peer: NodeID, within timeout: CallTimeout
    ) async throws(PeerFailure) -> PeerReply {
        guard !isNeighbour(peer) else {
            return counted(
                try await caller.call(request, of: peer, within: timeout), to: request, from: .neighbour)
        }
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

    package func piece(
        _ wanted: PieceRequest, of peer: NodeID, within timeout: CallTimeout
    ) async throws(PeerFailure) -> PeerReply {
        guard !isNeighbour(peer) else { return try await call(wanted.request, of: peer, within: timeout) }
        let empty = PartialPiece(wanted.range, digest: wanted.digest)
        var piece = begun.remove(wanted.transfer, at: wanted.range.lowerBound) ?? empty
        piece.digest = piece.digest ?? wanted.digest
        if piece.range != wanted.range || piece.digest != wanted.digest { piece = empty }
        for run in await wanted.cached() { piece.add(run.bytes, at: run.start) }
        let isJoined = piece.count > 0
        var failure = await complete(&piece, wanted.ask, wanted.transfer, of: peer, within: timeout)
        if isJoined, piece.whole != nil, !piece.isRight {
            // It is not known yet which source sent the bad part, so fetch the whole piece from this member.
            ArrivingBytes.current?.markSuspect(piece)
            piece = empty
            failure = await complete(&piece, wanted.ask, wanted.transfer, of: peer, within: timeout)
        }
        if let whole = piece.whole { return .ok(whole) }
        begun.keep(piece, of: wanted.transfer)
        return try failure?.get() ?? .failed("the request was canceled")
    }

    private func call(
        _ request: PeerRequest, of peer: NodeID, within timeout: CallTimeout, over stream: ThrottledStream
    ) async throws(PeerFailure) -> PeerReply {
        let reply = try await caller.call(request, of: peer, within: timeout)
        if case .ok(let bytes) = reply { stream.recordReceived(bytes.count) }
        if case .busy = reply { slow.add(request) }
        return counted(reply, to: request, from: .otherZone)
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
        let arriving = ArrivingBytes.current
        let before = piece.count
        let windowPiece = links.begin(of: arriving.map { ObjectIdentifier($0) }, at: peer)
        let whole = piece.range
        arriving?.hold(piece)
        arriving?.add(before)
        defer {
            arriving?.add(-piece.count)
            arriving?.release(piece)
        }
        return await withTaskGroup(of: (Range<Int64>, Result<PeerReply, PeerFailure>).self) { group in
            let broken = Flag()
            for gap in piece.gaps {
                var start = gap.lowerBound
                while start < gap.upperBound, !broken.isSet.load(ordering: .relaxed) {
                    let part =
                        start..<min(start + min(bandwidth.grain, links.grain(of: peer)), gap.upperBound)
                    start = part.upperBound
                    let stream = bandwidth.stream(expecting: Int64(part.count))
                    await stream.waitForBandwidth()
                    let question = await links.waitForWindow(
                        for: Int64(part.count), of: windowPiece, at: peer)
                    group.addTask {
                        let result = await answer(
                            to: .bytes(request, transfer, part), of: peer, within: timeout, over: stream)
                        if result.covers(part), case .success(.ok(let bytes)) = result {
                            arriving?.hold(bytes, at: part.lowerBound, of: whole)
                            arriving?.add(Int64(part.count))
                        } else {
                            // Set the flag before the next part is admitted.
                            broken.isSet.store(true, ordering: .relaxed)
                        }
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
        to request: PeerRequest, of peer: NodeID, within timeout: CallTimeout, over stream: ThrottledStream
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

        func add(_ request: PeerRequest) {
            guard case .tunnel(let request) = request else { return }
            requests.withLock { $0.set((), for: request, until: .now + .seconds(10)) }
        }

        func contains(_ request: PeerRequest) -> Bool {
            guard case .tunnel(let request) = request else { return false }
            return requests.withLock { $0.value(for: request, now: .now) != nil }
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
        case .find(_, _, _, _, let wantsBytes): wantsBytes
        case .bytes, .recipe, .chunks, .layerDelta, .tunnel: true
        case .exchange, .statement, .ping, .trial, .hosting, .service: false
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
