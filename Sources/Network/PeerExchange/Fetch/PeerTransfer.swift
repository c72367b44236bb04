package import ChunkStore
package import FetchPlanning
package import Gossip
package import Support

/// Downloads one body from peers: runs the fetch plan, verifies each piece against the signed piece list, and
/// writes it at its offset.
package final class PeerTransfer: Sendable {
    package struct Timeouts: Sendable {
        /// How long a peer with outstanding pieces may send nothing.
        package var piece: Duration = .seconds(3)
        /// Like `piece`, while a peer with the whole body answers pings. It ends the wait for a disk that hangs.
        package var work: Duration = .seconds(15)
        /// How long such a peer may take for a part of the piece list.
        package var hashing: Duration = .seconds(30)
        /// A peer that does not respond for this long is dropped.
        package var answer: Duration = .seconds(2)
        /// How long a response may be queued behind pieces from the same peer.
        package var behind: Duration = .seconds(60)
        /// How long to wait without progress while a peer has, or is receiving, more of the body.
        package var growth: Duration = .seconds(3)
        /// Like `growth`, while a peer is fetching from outside its zone. It has nothing to offer until a
        /// piece is complete, which can take this long on a slow WAN link.
        package var feeding: Duration = .seconds(8)
        /// How long to wait when no peer has more of the body or is fetching it from upstream, as when the
        /// node that they followed is gone.
        package var orphaned: Duration = .milliseconds(300)
        /// How long a peer with a growing body may delay its response to a long poll.
        package var poll: Duration = .milliseconds(250)

        package init() {}
    }

    /// The peers of a transfer.
    package struct Holders: Sendable {
        /// The peers that may have the body, in the order of their ranking.
        package var ranked: [SourceEstimate]
        package var ranking = SourceRanking()
        /// Receives the bytes that each peer has sent of a verified piece.
        package var served: @Sendable ([NodeID: Int64]) -> Void = { _ in }
        /// Receives a peer that fills a link that it shares with farther zones.
        package var fillsLink: @Sendable (NodeID) -> Void = { _ in }
        /// Returns further peers for a running transfer, given those that it has had.
        package var more: (@Sendable (_ known: [NodeID]) async -> [SourceEstimate])?

        package init(_ ranked: [SourceEstimate]) { self.ranked = ranked }
    }

    enum Event: Sendable {
        case recruited(SourceEstimate)
        case found(NodeID, FindResponse)
        /// The peer does not have the body or is unreachable.
        case gone(NodeID, String)
        /// A peer is too busy to report its ranges.
        case busy(NodeID)
        /// A peer with the whole body has been asked for more of the piece list.
        case hashing(NodeID)
        /// A request for a peer's ranges or list has failed.
        case unanswered(NodeID)
        case response(PeerTransferState.Query, Outcome)
        case verified(PieceAssembly.Piece, digest: [UInt8], PeerTransferState.Verdict)
        /// Bytes of a slow partial piece, copied from a member at an offset; nil if the member does not serve
        /// them.
        case copied([UInt8]?, at: Int64, from: NodeID)
        /// The ingest accepts no more data.
        case refused(any Error)
        case tick
    }

    /// The result of a request for bytes.
    package enum Outcome: Sendable {
        case bytes([UInt8])
        /// The response has the wrong length, and this digest.
        case differs([UInt8])
        case busy(Duration)
        case failed(String)
    }

    package let ask: ContentRequest
    package let metadata: ContentMetadata
    package let size: Int64
    /// The signer of the piece list.
    package let signer: NodeID
    let transfer: TransferKey
    let holders: Holders
    /// The peers with which the transfer starts. The first has sent `begun`.
    private let starters: [SourceEstimate]
    private let begun: FindResponse
    let caller: any PeerCaller
    private let pieceLists: PieceListStore
    private let cluster: ClusterID
    let timeout: Timeouts
    let clock: any MonotonicClock
    let observe: @Sendable (NodeID, PeerObservation) -> Void
    let penalize: @Sendable (NodeID, String) -> Void
    let list: Watched<HolderPoll.List>

    /// - Parameters:
    ///   - found: the response from `first`, with the start of a piece list.
    /// - Returns: nil if the body cannot be fetched in pieces.
    package init?(
        _ request: ContentRequest, found: FindResponse, first: NodeID, holders: Holders,
        caller: any PeerCaller,
        pieceLists: PieceListStore,
        cluster: ClusterID, timeout: Timeouts = Timeouts(), clock: any MonotonicClock,
        observe: @escaping @Sendable (NodeID, PeerObservation) -> Void,
        penalize: @escaping @Sendable (NodeID, String) -> Void
    ) {
        guard let size = found.metadata.size, PieceList.pieceCount(of: size) <= PieceList.pieceLimit else {
            return nil
        }
        self.ask = request
        metadata = found.metadata
        self.size = size
        signer = found.pieces?.signer ?? first
        transfer = found.transfer
        self.holders = holders
        let responder =
            holders.ranked.first { $0.id.node == first } ?? SourceEstimate(.member(first), .neighbor)
        starters = [responder] + holders.ranked.filter { $0.id != responder.id }.prefix(9)
        begun = found
        self.caller = caller
        self.pieceLists = pieceLists
        self.cluster = cluster
        var timeout = timeout
        // A peer that follows another zone shows nothing until a piece has passed all zones ahead of it. If those
        // stall, it changes its source itself.
        if found.isFed, case .peers = found.metadata.origin { timeout.feeding *= 8 }
        self.timeout = timeout
        self.clock = clock
        self.observe = observe
        self.penalize = penalize
        list = Watched(HolderPoll.List(supplier: first, known: 0))
    }

    /// Whether the first peer has the whole body.
    package var isFromCompleteCopy: Bool { begun.isComplete }

    /// Writes the missing bytes into `ingest`, and returns when the body is complete.
    /// - Parameter reading: the lowest offset at which a reader is waiting.
    /// - Throws: `PeerTransferFailure`, or any error from the ingest.
    package func run(into ingest: Ingest, reading: @escaping @Sendable () -> Int64) async throws {
        if ingest.size == nil { try ingest.setSize(size) }
        let arriving = ArrivingBytes.current
        defer {
            arriving?.isSupplied = false
            pieceLists.retire(transfer) { arriving?.hasFailed ?? true }
        }
        let (events, inbox) = AsyncStream.makeStream(of: Event.self)
        try await withThrowingDiscardingTaskGroup { group in
            defer {
                inbox.finish()
                group.cancelAll()
            }
            for (position, node) in starters.compactMap(\.id.node).enumerated() {
                group.addTask { await self.follow(node, known: position == 0 ? self.begun : nil, inbox) }
            }
            if holders.more != nil { group.addTask { await self.recruit(inbox) } }
            try await processEvents(events, inbox, ingest, reading, &group)
        }
    }

    /// Returns a reader for a node that cannot store the body.
    /// - Parameter end: the offset at which to stop, or nil for the end of the body.
    package func orderedReader(from offset: Int64, to end: Int64? = nil) -> OrderedReader {
        var nodes = holders.ranked.prefix(4).compactMap(\.id.node)
        if let first = starters.first?.id.node, !nodes.contains(first) { nodes.append(first) }
        let isOrderKnown = holders.ranked.first.map {
            $0.rate ?? 0 >= 12_500_000 || $0.kind != .neighbor && holders.ranking.savesBytes
        }
        return OrderedReader(
            ask, transfer, size: size, range: offset..<max(offset, min(end ?? size, size)), nodes: nodes,
            isOrderKnown: isOrderKnown ?? true,
            caller: caller,
            timeout: timeout, clock: clock)
    }

    private func processEvents(
        _ events: AsyncStream<Event>, _ inbox: AsyncStream<Event>.Continuation, _ ingest: Ingest,
        _ reading: @Sendable () -> Int64, _ group: inout ThrowingDiscardingTaskGroup<any Error>
    ) async throws {
        let start = clock.now
        var time = RunningTime()
        var rng = GossipRandom()
        let present = ingest.present
        var course = PeerTransferState(
            transfer, size: size, from: starters, isFed: begun.isFed || begun.isFollowing, present: present,
            ranking: holders.ranking,
            in: cluster, timeout, now: GossipTime())
        var assembly = PieceAssembly(size: size, arriving: ArrivingBytes.current)
        for (number, parts) in await begunPieces(in: ingest, present: present) {
            course.resume(number, gaps: parts.gaps)
            assembly.resume(number, with: parts)
        }
        var copy = PieceCopy(size: size)
        var rejected: Set<NodeID> = []
        defer {
            for parts in assembly.finish() { caller.begunPieces?.keep(parts, of: transfer) }
            if !course.isDone { keep(copy, course) }
        }
        for await event in events {
            try Task.checkCancellation()
            let now = time.now(at: GossipTime() + (clock.now - start))
            switch event {
            case .found(let node, let found):
                if node == course.list.supplier { ArrivingBytes.current?.noteList(in: found, from: node) }
                try course.note(
                    node, has: found.isComplete ? nil : found.present, found.pieces,
                    isFed: found.isFed || found.isFollowing && caller.isNear(node),
                    now: now)
                if found.isFed, caller.isNear(node), let range = copy.next(found.present, now: now) {
                    group.addTask {
                        let bytes = await self.copied(range, of: node)
                        inbox.yield(.copied(bytes, at: range.lowerBound, from: node))
                    }
                }
            case .copied(let bytes, let start, let node):
                copy.record(bytes, at: start, from: node, now: now)
            case .gone(let node, let reason): course.lose(node, reason)
            case .busy(let node): course.noteBusy(node)
            case .hashing(let node): course.noteHashing(node)
            case .unanswered(let node): course.noteUnanswered(node)
            case .recruited(let holder):
                course.add(holder)
                if let node = holder.id.node { group.addTask { await self.follow(node, known: nil, inbox) } }
            case .response(let query, let outcome):
                let arrival = course.end(query, outcome, now: now)
                guard arrival != .redundant, case .bytes(let bytes) = outcome,
                    let piece = assembly.add(bytes, for: query, isLast: arrival == .piece)
                else { break }
                let suspect = assembly.suspect(of: piece.number)
                group.addTask {
                    inbox.yield(await self.store(piece, digest: query.digest, suspect: suspect, in: ingest))
                }
            case .verified(let piece, let digest, let verdict):
                course.settle(piece.number, by: digest, verdict, now: now)
                if case .written = verdict {
                    assembly.settle(piece, isRight: true)
                } else {
                    assembly.settle(piece, isRight: false)
                    for node in piece.parts.senders.keys where rejected.insert(node).inserted {
                        caller.reject(ask, at: node)
                    }
                }
            case .refused(let error): throw error
            case .tick: break
            }
            let current = HolderPoll.List(
                supplier: course.list.supplier, known: course.list.known, acceptsStates: course.acceptsStates)
            if list.value != current { list.update { $0 = current } }
            for effect in course.drainEffects() { perform(effect) }
            if course.isDone { return }
            if let failure = course.failure(now: now) { throw failure }
            ArrivingBytes.current?.isSupplied = course.isSupplied
            for query in course.queries(
                reader: reading(), remotePart: caller.remotePartLimit, now: now, rng: &rng)
            {
                group.addTask { inbox.yield(.response(query, await self.fetch(query))) }
            }
            if let due = time.schedule(course.nextWake(after: now), now: now) {
                group.addTask { [clock] in
                    try? await clock.sleep(until: start + (due - GossipTime()), tolerance: nil)
                    inbox.yield(.tick)
                }
            }
        }
        throw PeerTransferFailure.cancelled
    }

    /// Asks for further peers while the transfer runs.
    private func recruit(_ inbox: AsyncStream<Event>.Continuation) async {
        var known = starters.compactMap(\.id.node)
        while (try? await clock.sleep(for: .seconds(1))) != nil {
            for holder in await holders.more?(known) ?? [] {
                guard let node = holder.id.node, !known.contains(node) else { continue }
                known.append(node)
                inbox.yield(.recruited(holder))
            }
        }
    }

    private func copied(_ range: Range<Int64>, of node: NodeID) async -> [UInt8]? {
        let reply = try? await caller.call(
            .bytes(ask, transfer, range), of: node, within: .piece(timeout.piece))
        guard case .ok(let bytes)? = reply, bytes.count == range.count else { return nil }
        return bytes
    }

    /// Saves the copied part of a piece for the transfer that resumes it.
    private func keep(_ copy: PieceCopy, _ course: PeerTransferState) {
        guard case .digest = transfer, var parts = copy.parts else { return }
        parts.digest = course.digest(of: Int(parts.range.lowerBound / PeerExchange.pieceLength))
        caller.begunPieces?.keep(parts, of: transfer)
    }

    private func perform(_ effect: PeerTransferState.Effect) {
        switch effect {
        case .share(let part): pieceLists.note(part)
        case .forgetList: pieceLists.forget(transfer)
        case .fillsLink(let node): holders.fillsLink(node)
        case .wrongList(let node):
            caller.reject(ask, at: node)
            penalize(
                node, "the checksums sent for \(ask) have an invalid signature or differ from another peer's")
        case .wrongPiece(let node, let piece):
            observe(node, .sentBadData)
            // A convicted supplier may have hashed a damaged file without sending any of it.
            caller.reject(ask, at: node)
            penalize(node, "part \(piece) of \(ask) does not match its checksum")
        }
    }

    private func follow(_ node: NodeID, known found: FindResponse?, _ inbox: AsyncStream<Event>.Continuation)
        async
    {
        var poll = HolderPoll(node, of: self, inbox)
        await poll.run(after: found)
    }
}
