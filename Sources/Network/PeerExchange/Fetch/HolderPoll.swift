internal import FetchPlanning
internal import Gossip
internal import Support

/// Polls one peer of a `PeerTransfer` for its ranges, and for the piece list while that peer supplies it.
struct HolderPoll {
    /// The peer that supplies the piece list, and the number of digests received from it.
    struct List: Equatable, Sendable {
        let supplier: NodeID?
        let known: Int
        var acceptsStates = true
    }

    private let node: NodeID
    private let transfer: PeerTransfer
    private let inbox: AsyncStream<PeerTransfer.Event>.Continuation
    private let clock: any MonotonicClock
    private let start: ContinuousClock.Instant
    private let pieceCount: Int
    private var reserve: ReserveSource?
    /// Whether the peer has the whole body; nil until it has answered.
    private var isWhole: Bool?
    private var knownBytes: Int64 = 0
    private var timeouts = 0
    /// A supplier learns the digest of a piece before it has the piece, so a long poll does not delay the list.
    private var listMayContinue = true

    init(_ node: NodeID, of transfer: PeerTransfer, _ inbox: AsyncStream<PeerTransfer.Event>.Continuation) {
        self.node = node
        self.transfer = transfer
        self.inbox = inbox
        clock = transfer.clock
        start = transfer.clock.now
        pieceCount = PieceList.pieceCount(of: transfer.size)
        let regular = transfer.holders.ranked.prefix(ReserveSource.regularCount)
        if !regular.contains(where: { $0.id.node == node }), transfer.caller.isNear(node) {
            reserve = ReserveSource()
        }
    }

    /// Runs until the peer fails or the task is canceled.
    /// - Parameter found: the response that the peer has already sent.
    mutating func run(after found: FindResponse?) async {
        if let found { report(found) }
        // A peer with the whole body has no news, unless it has to take over the list.
        while !Task.isCancelled,
            let list = try? await transfer.list.wait(
                clock: clock, until: { isWhole != true || supplies($0) })
        {
            guard let failure = await poll(listFrom: supplies(list) ? list.known : nil) else { continue }
            if !Task.isCancelled { transfer.observe(node, .failed) }
            inbox.yield(.gone(node, failure))
            return
        }
    }

    private func supplies(_ list: List) -> Bool { list.supplier == node && list.known < pieceCount }

    /// Sends one request, and pauses if the next one should not follow at once.
    /// - Parameter known: the number of digests after which to ask for the list, or nil to ask for none.
    /// - Returns: the reason to stop using the peer, if there is one.
    private mutating func poll(listFrom known: Int?) async -> String? {
        let began = clock.now
        let answer: FindResponse
        switch await call(listFrom: known) {
        case .success(.ok(let encoded)):
            do throws(WireError) { answer = try FindResponse(parsing: encoded) } catch {
                transfer.penalize(node, "\(error)")
                return "\(error)"
            }
        case .success(.busy):
            inbox.yield(.busy(node))
            try? await clock.sleep(for: .milliseconds(100))
            return nil
        case .success(let reply): return "unexpected response: \(reply)"
        case .failure(let failure):
            inbox.yield(.unanswered(node))
            timeouts += 1
            return timeouts < 2 && failure == .timedOut ? nil : "\(failure)"
        }
        guard answer.transfer == transfer.transfer, answer.metadata.size == transfer.size else {
            return "the content changed on the peer"
        }
        report(answer)
        listMayContinue = known == nil || answer.pieces?.digests.count ?? 0 >= PieceList.partLimit / 2
        if reserve != nil, known == nil, isWhole != true {
            try? await clock.sleep(for: ReserveSource.delay)
        } else if clock.now - began < .milliseconds(2) {
            // Avoid a busy loop if the peer responds immediately.
            try? await clock.sleep(for: .milliseconds(5))
        }
        return nil
    }

    private mutating func call(listFrom known: Int?) async -> Result<PeerReply, PeerFailure> {
        let limits = transfer.timeout
        let wait = known != nil && listMayContinue ? .zero : limits.poll
        let request = PeerRequest.find(
            transfer.ask, knownBytes: knownBytes, knownPieces: known ?? pieceCount,
            timeout: UInt32(wait / .milliseconds(1)), wantsBytes: false,
            wantsStates: transfer.ask.isProvableByStates && transfer.list.value.acceptsStates)
        var timeout = CallTimeout(silence: limits.answer + limits.poll, inAll: limits.behind)
        if isWhole != false { timeout.work = limits.hashing }
        if known != nil, isWhole == true, timeouts == 0 { inbox.yield(.hashing(node)) }
        do throws(PeerFailure) {
            let reply = try await transfer.caller.call(request, of: node, within: timeout)
            timeouts = 0
            return .success(reply)
        } catch { return .failure(error) }
    }

    private mutating func report(_ found: FindResponse) {
        var found = found
        knownBytes = found.present.reduce(0) { $0 + $1.upperBound - $1.lowerBound }
        if !found.isComplete {
            let now = GossipTime() + (clock.now - start)
            found.present = reserve?.delayed(found.present, now: now) ?? found.present
        }
        isWhole = found.isComplete || found.present == [0..<transfer.size]
        inbox.yield(.found(node, found))
    }
}
