internal import ChunkStore
internal import FetchPlanning
package import Gossip
internal import Logging
internal import Support

/// Asks given members for content.
extension PeerNetwork {
    /// How long a small object is awaited from members that are busy or slow.
    private static let objectTimeout = Duration.seconds(10)

    enum SearchTarget<FindResponse: Sendable>: Sendable {
        case found(FindResponse, at: NodeID)
        /// A member has the content but refuses to serve it, and no other member has it.
        case denied
        /// No member reported having the content.
        case nothing(silent: [NodeID], isBusy: Bool)
    }

    /// Returns the estimates of members, in the same order.
    func estimates(of nodes: [NodeID]) async -> [SourceEstimate] {
        let standings = nodes.isEmpty ? [] : await gossip.standings(of: nodes)
        return nodes.map { node in
            standings.first { $0.node == node }.map(meter.estimate(of:))
                ?? SourceEstimate(.member(node), caller.isNear(node) ? .neighbor : .otherZone)
        }
    }

    /// Queries the first few `members` in order until `accept` turns a response into a value.
    /// - Parameter accept: receives the response and the members that have answered in vain; returns nil to try the
    ///   next member.
    private func findFirst<Value: Sendable>(
        _ request: ContentRequest, at members: [SourceEstimate], wantsBytes: Bool,
        accept: (FindResponse, NodeID, _ passed: [NodeID]) async -> Value?
    ) async -> SearchTarget<Value> {
        var (silent, passed): ([NodeID], [NodeID]) = ([], [])
        var (isDenied, isBusy) = (false, false)
        // A second response with content would cross a link on which bytes matter.
        let isCostly = wantsBytes && meter.ranking.savesBytes && members.contains { $0.kind != .neighbor }
        let ping: @Sendable (NodeID) async -> Bool = { [caller] in
            await caller.answersPing($0, within: FindCalls.answerWithin)
        }
        let demoted = members.filter(\.isDemoted).compactMap(\.id.node)
        let search = HedgedSearch(
            members: Array(members.prefix(SourceSelection.askedLimit)),
            grace: isCostly ? FindCalls.answerWithin : .milliseconds(wantsBytes ? 50 : 20),
            ping: wantsBytes ? nil : ping, clock: clock
        ) { await self.find(request, at: $0, wantsBytes: wantsBytes, isDemoted: demoted.contains($0)) }
        let result: SearchTarget<Value>? = await search.first { answer, node in
            switch answer {
            case .found(let found):
                if let value = await accept(found, node, passed) { return .found(value, at: node) }
            case .notCached: break
            case .busy:
                // It stays a holder, because the member that answers instead may have only a part.
                isBusy = true
                return nil
            case .denied: isDenied = true
            case .silent: silent.append(node)
            }
            passed.append(node)
            return nil
        }
        return result ?? (isDenied && !isBusy ? .denied : .nothing(silent: silent, isBusy: isBusy))
    }

    func whole(_ request: ContentRequest, limit: Int, from nodes: [NodeID]) async -> SearchTarget<
        Object
    > {
        let members = await estimates(of: Array(nodes.prefix(SourceSelection.askedLimit)))
        var isBusy = false
        let result = await findFirst(request, at: members, wantsBytes: true) { found, node, _ -> Object? in
            guard found.isComplete, let size = found.metadata.size, size <= Int64(limit) else { return nil }
            var bytes = found.bytes
            if bytes == nil {
                switch await read(request, found.transfer, size: size, at: node) {
                case .success(let read): bytes = read
                case .failure(.busy): isBusy = true
                case .failure: gossip.observed(node, .failed)
                }
            }
            guard let bytes, Int64(bytes.count) == size else { return nil }
            return Object(bytes: bytes, metadata: found.metadata, peer: node)
        }
        if isBusy, case .nothing(let silent, _) = result { return .nothing(silent: silent, isBusy: true) }
        return result
    }

    /// Fetches a small object from the member that reported it.
    package func whole(_ request: ContentRequest, limit: Int, at node: NodeID) async -> Object? {
        await retryingWhileBusy { () -> (Object?, isBusy: Bool) in
            switch await whole(request, limit: limit, from: [node]) {
            case .found(let object, _): (object, false)
            case .nothing(_, let isBusy): (nil, isBusy)
            case .denied: (nil, false)
            }
        }
    }

    /// Repeats a search for a small object while its holders are busy, for up to `objectTimeout`.
    func retryingWhileBusy<Value>(_ search: () async -> (Value, isBusy: Bool)) async -> Value {
        let deadline = clock.now + Self.objectTimeout
        while true {
            let (value, isBusy) = await search()
            guard isBusy, clock.now < deadline, (try? await clock.sleep(for: .milliseconds(100))) != nil
            else { return value }
        }
    }

    private func read(_ request: ContentRequest, _ transfer: TransferKey, size: Int64, at node: NodeID) async
        -> Result<[UInt8], PeerTransferFailure>
    {
        var bytes: [UInt8] = []
        while Int64(bytes.count) < size {
            let start = Int64(bytes.count)
            let range = start..<min(size, start + PeerExchange.pieceLength)
            switch try? await caller.callWithRetries(
                .bytes(request, transfer, range), of: node,
                within: .piece(.seconds(3)).allowingWork(for: Self.objectTimeout),
                clock: clock)
            {
            case .ok(let part)? where part.count == range.count: bytes += part
            case .busy?: return .failure(.busy)
            default: return .failure(.nobodyLeft("\(node) did not send the bytes at offset \(start)"))
            }
        }
        return .success(bytes)
    }

    private enum Answer: Sendable {
        case found(FindResponse)
        case notCached
        /// The content is cached, but will not be served.
        case denied
        case busy
        case silent
    }

    /// - Parameter wantsBytes: whether small content should be returned inline; otherwise the response
    ///   contains the start of the piece list.
    private func find(_ contentRequest: ContentRequest, at node: NodeID, wantsBytes: Bool, isDemoted: Bool)
        async -> Answer
    {
        let request = PeerRequest.find(
            contentRequest, knownBytes: 0, knownPieces: 0, timeout: 0, wantsBytes: wantsBytes,
            wantsStates: contentRequest.isProvableByStates)
        do {
            var timeout = CallTimeout(silence: FindCalls.answerWithin, inAll: Self.objectTimeout)
            // A member whose disk hangs must not hold up each of a build's many small files for that long.
            if !isDemoted { timeout.work = Self.objectTimeout }
            let reply =
                wantsBytes
                ? try await caller.callWithRetries(request, of: node, within: timeout, clock: clock)
                : try await findCalls.call(request, of: node)
            switch reply {
            case .ok(let encoded):
                let found = try FindResponse(parsing: encoded)
                guard found.metadata.access == .public || revocations?.isRecent ?? true else {
                    return .denied
                }
                guard contentRequest.admits(found) else {
                    sentBadData(node, what: "a different blob instead of \(contentRequest)")
                    return .denied
                }
                return contentRequest.relies(on: found.metadata) ? .found(found) : .denied
            case .denied(let reason):
                logger.debug("peer \(node) refused to serve \(contentRequest): \(reason)")
                return .denied
            case .busy: return .busy
            case .notCached, .unsupported, .failed: return .notCached
            }
        } catch is WireError {
            sentBadData(node, what: "invalid response for \(contentRequest)")
            return .denied
        } catch {
            // Another member has answered first.
            if Task.isCancelled { return .notCached }
            logger.debug("request to peer \(node) for \(contentRequest) failed: \(error)")
            gossip.observed(node, .failed)
            return .silent
        }
    }

    /// The availability of a body at one member.
    package enum Offer: Sendable {
        /// The member has the whole body.
        case cached(PeerTransfer)
        /// The member has none of the body, or only a part.
        case notYet
        case busy
        case denied
    }

    package func offer(_ request: ContentRequest, by node: NodeID) async -> Offer {
        switch await transfer(request, from: [node]) {
        case .found(let transfer, _) where transfer.metadata.digest != nil: .cached(transfer)
        case .denied: .denied
        case .nothing(_, isBusy: true): .busy
        case .found, .nothing: .notYet
        }
    }

    /// - Parameters:
    ///   - acceptsFollowers: whether to wait for a member that follows another. A lease holder must not, because that
    ///     member may be following it.
    ///   - recruits: whether neighbors that get the content later join the transfer.
    func transfer(
        _ request: ContentRequest, having present: [Range<Int64>] = [], from nodes: [NodeID],
        acceptsFollowers: Bool = false, recruits: Bool = false
    ) async -> SearchTarget<PeerTransfer> {
        let members = await estimates(of: Array(nodes.prefix(SourceSelection.askedLimit + 9)))
        return await findFirst(request, at: members, wantsBytes: false) {
            found, node, passed -> PeerTransfer? in
            // Skip a peer that is itself waiting for the rest and has nothing that this node lacks.
            let isNear = members.contains { $0.id.node == node && $0.kind == .neighbor }
            guard found.isFed || found.isFollowing && isNear && acceptsFollowers || found.adds(to: present)
            else { return nil }
            // Another zone that is far behind this node would deliver nothing until it had caught up.
            let lead = present.reduce(0) { $0 + $1.count } - found.present.reduce(0) { $0 + $1.count }
            guard isNear || found.isComplete || !found.isFed || lead <= (found.metadata.size ?? 0) / 3 else {
                return nil
            }
            var holders = PeerTransfer.Holders(members.filter { !($0.id.node.map(passed.contains) ?? true) })
            holders.ranking = meter.ranking
            if recruits, isNear {
                holders.more = { [weak self] in await self?.recruits(for: request, beyond: $0) ?? [] }
            }
            holders.fillsLink = { [meter] in meter.noteFilledLink(by: $0) }
            holders.served = { [meter] senders in
                meter.changeChoice(for: request.subject) { choice in
                    for (node, count) in senders { choice.served[.member(node), default: 0] += count }
                }
            }
            return PeerTransfer(
                request, found: found, first: node, holders: holders,
                caller: caller,
                pieceLists: pieceLists, cluster: gossip.credentials.cluster, clock: clock,
                observe: { [gossip] node, observation in gossip.observed(node, observation) },
                penalize: { [weak self] node, what in self?.sentBadData(node, what: what) })
        }
    }
}
