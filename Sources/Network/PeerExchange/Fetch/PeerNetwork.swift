internal import ChunkStore
package import Gossip
package import Logging
internal import Support

/// The interface through which the rest of the program uses peers: it locates content, follows their
/// downloads and collects their statements.
package final class PeerNetwork: Sendable {
    /// A small, unverified object received from a peer.
    package struct Object: Sendable {
        package let bytes: [UInt8]
        package let metadata: ContentMetadata
        package let peer: NodeID
    }

    package enum Decision: Sendable {
        /// Fetch from peers. There is a lease only if they are in other zones; this zone's members wait for
        /// this node while it holds the lease.
        case peers(PeerTransfer, from: NodeID, UpstreamLease?)
        /// Fetch from upstream, with a lease if one was granted.
        /// - isBusy: members that reportedly have the content were too busy to serve this node.
        case upstream(UpstreamLease?, isBusy: Bool)
    }

    private static let answerWithin = Duration.seconds(2)

    package let gossip: GossipService
    package let counters: ExchangeCounters
    package let services = PeerServices()
    let caller: any PeerCaller
    private let pieceLists: PieceListStore
    let revocations: RevocationAge?
    private let logger: Logger

    package init(
        gossip: GossipService, caller: any PeerCaller, pieceLists: PieceListStore, counters: ExchangeCounters,
        revocations: RevocationAge? = nil, logger: Logger
    ) {
        self.revocations = revocations
        (self.gossip, self.caller, self.pieceLists) = (gossip, caller, pieceLists)
        (self.counters, self.logger) = (counters, logger)
    }

    func id(of request: ContentRequest) -> InventoryID {
        switch request.subject {
        case .blob(let digest): InventoryID(blob: digest, secret: gossip.credentials.secret)
        case .reference(let name): InventoryID(reference: name, secret: gossip.credentials.secret)
        }
    }

    private enum SearchTarget<FindResponse: Sendable>: Sendable {
        case found(FindResponse, at: NodeID)
        /// A member has the content but refuses to serve it, and no other member has it.
        case denied
        /// No member reported having the content.
        case nothing(silent: [NodeID], isBusy: Bool)
    }

    /// Searches for content by following the steps of `SourceSelection`.
    /// - Parameter find: requests the content from the given members, in order.
    /// - Returns: the result, or nil if upstream must be used; a lease, if the content comes from outside the
    ///   zone, for which other members wait while it is held; and whether some members were too busy to
    ///   respond.
    private func seek<FindResponse: Sendable>(
        _ request: ContentRequest, localZoneFailed: Bool = false, timeout: Duration = SourceSelection.timeout,
        _ find: (_ nodes: [NodeID]) async -> SearchTarget<FindResponse>
    ) async -> (found: (FindResponse, at: NodeID)?, lease: UpstreamLease?, isBusy: Bool) {
        let id = id(of: request)
        let members = gossip.members
        let zone = Set(members.filter { $0.zone == gossip.credentials.zone }.map(\.node))
        let suppliers = suppliers(of: request)
        let holders = await gossip.holders(of: id).filter { suppliers?.contains($0) ?? true }
        let zones = Dictionary(members.lazy.map { ($0.node, $0.zone) }, uniquingKeysWith: { $1 })
        var plan = SourceSelection(
            holders: holders, zone: zone, otherZones: zones, localZoneFailed: localZoneFailed,
            timeout: timeout)
        var lease: UpstreamLease?
        var isBusy = false
        var event = SourceSelection.Event.start
        while !Task.isCancelled {
            switch plan.next(event, now: .now) {
            case .find(let offered):
                let nodes = offered.filter { suppliers?.contains($0) ?? true }
                // Waiting for a lease holder is pointless if its content would not be accepted.
                switch nodes.isEmpty && !offered.isEmpty ? .denied : await find(nodes) {
                case .found(let found, let node):
                    return ((found, node), zone.contains(node) ? nil : lease, false)
                case .denied: event = .denied
                case .nothing(let silent, let areBusy):
                    isBusy = isBusy || areBusy
                    event = .notFound(silent: silent)
                }
            case .askOwners(let suspected):
                let answer = await gossip.ask(id, wantsLease: true, suspecting: suspected)
                if case .granted = answer.lease { lease = UpstreamLease(id, gossip: gossip) }
                event = .owners(answer.lease, others: answer.fetchers + answer.holders)
            case .wait(let pause):
                try? await Task.sleep(for: pause)
                event = .done
            case .upstream: return (nil, lease, isBusy)
            }
        }
        return (nil, lease, isBusy)
    }

    /// Queries `nodes` in order until `accept` turns a response into a value.
    /// - Parameter accept: receives the response and the node's position in `nodes`; returns nil to try the
    ///   next node.
    private func findFirst<Value: Sendable>(
        _ request: ContentRequest, at nodes: ArraySlice<NodeID>, wantsBytes: Bool,
        accept: (FindResponse, NodeID, _ position: Int) async -> Value?
    ) async -> SearchTarget<Value> {
        var silent: [NodeID] = []
        var (isDenied, isBusy) = (false, false)
        for (position, node) in nodes.enumerated() {
            switch await find(request, at: node, wantsBytes: wantsBytes) {
            case .found(let found):
                if let value = await accept(found, node, position) { return .found(value, at: node) }
            case .notCached: break
            case .busy: isBusy = true
            case .denied: isDenied = true
            case .silent: silent.append(node)
            }
        }
        return isDenied && !isBusy ? .denied : .nothing(silent: silent, isBusy: isBusy)
    }

    /// Fetches a small immutable object in full. The object is nil if no member served it.
    /// - Parameters:
    ///   - limit: the maximum size in bytes.
    ///   - waits: whether to wait for a member of this zone that is fetching the object. A caller that holds
    ///     other leases must not wait, because two nodes could deadlock.
    /// - Returns: the object, and a lease if it comes from outside the zone. Hold the lease until the object
    ///   can be served to peers.
    package func fetchWhole(_ request: ContentRequest, limit: Int, waits: Bool = true) async -> (
        Object?, UpstreamLease?
    ) {
        let (found, lease, _) = await seek(request, timeout: waits ? SourceSelection.timeout : .zero) {
            nodes in
            await self.whole(request, limit: limit, from: nodes)
        }
        return (found?.0, lease)
    }

    private func whole(_ request: ContentRequest, limit: Int, from nodes: [NodeID]) async -> SearchTarget<
        Object
    > {
        await findFirst(request, at: nodes.prefix(3), wantsBytes: true) { found, node, _ -> Object? in
            guard found.isComplete, let size = found.metadata.size, size <= Int64(limit) else { return nil }
            var bytes = found.bytes
            if bytes == nil { bytes = await read(request, found.transfer, size: size, at: node) }
            guard let bytes, Int64(bytes.count) == size else { return nil }
            return Object(bytes: bytes, metadata: found.metadata, peer: node)
        }
    }

    /// Fetches a small object from the member that reported it.
    package func whole(_ request: ContentRequest, limit: Int, at node: NodeID) async -> Object? {
        guard case .found(let object, _) = await whole(request, limit: limit, from: [node]) else {
            return nil
        }
        return object
    }

    private func read(_ request: ContentRequest, _ transfer: TransferKey, size: Int64, at node: NodeID) async
        -> [UInt8]?
    {
        var bytes: [UInt8] = []
        while Int64(bytes.count) < size {
            let start = Int64(bytes.count)
            let range = start..<min(size, start + PeerExchange.pieceLength)
            guard
                case .ok(let part)? = try? await caller.callWithRetries(
                    .bytes(request, transfer, range), of: node, within: .piece(.seconds(3))),
                Int64(part.count) == range.upperBound - range.lowerBound
            else {
                gossip.observed(node, .failed)
                return nil
            }
            bytes += part
        }
        return bytes
    }

    private enum Answer {
        case found(FindResponse)
        case notCached
        /// The content is cached, but will not be served.
        case denied
        case busy
        case silent
    }

    /// - Parameter wantsBytes: whether small content should be returned inline; otherwise the response
    ///   contains the start of the piece list.
    private func find(_ contentRequest: ContentRequest, at node: NodeID, wantsBytes: Bool) async -> Answer {
        let request = PeerRequest.find(
            contentRequest, knownBytes: 0, knownPieces: 0, timeout: 0, wantsBytes: wantsBytes)
        do {
            let timeout = CallTimeout.small(Self.answerWithin)
            let reply =
                wantsBytes
                ? try await caller.callWithRetries(request, of: node, within: timeout)
                : try await caller.call(request, of: node, within: timeout)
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
            logger.debug("request to peer \(node) for \(contentRequest) failed: \(error)")
            gossip.observed(node, .failed)
            return .silent
        }
    }

    // MARK: bodies

    /// Decides where to fetch a body from.
    /// - Parameters:
    ///   - present: the ranges that this node already has.
    ///   - localZoneFailed: the holders in this zone have failed to deliver the body.
    package func decide(
        _ request: ContentRequest, having present: [Range<Int64>] = [], localZoneFailed: Bool = false
    ) async -> Decision {
        let (found, lease, isBusy) = await seek(request, localZoneFailed: localZoneFailed) {
            await self.transfer(request, having: present, from: $0)
        }
        return found.map { .peers($0, from: $1, lease) } ?? .upstream(lease, isBusy: isBusy)
    }

    /// The availability of a body at one member.
    package enum Offer: Sendable {
        /// The member has the whole body.
        case cached(PeerTransfer)
        /// The member has none of the body, or only a part.
        case notYet
        case denied
    }

    package func offer(_ request: ContentRequest, by node: NodeID) async -> Offer {
        switch await transfer(request, from: [node]) {
        case .found(let transfer, _) where transfer.metadata.digest != nil: .cached(transfer)
        case .denied: .denied
        case .found, .nothing: .notYet
        }
    }

    private func transfer(
        _ request: ContentRequest, having present: [Range<Int64>] = [], from nodes: [NodeID]
    ) async -> SearchTarget<PeerTransfer> {
        await findFirst(request, at: nodes.prefix(4), wantsBytes: false) {
            found, node, position -> PeerTransfer? in
            // Skip a peer that is itself waiting for the rest and has nothing that this node lacks.
            guard found.isFed || found.adds(to: present) else { return nil }
            return PeerTransfer(
                request, found: found, first: node, others: Array(nodes.dropFirst(position + 1)),
                caller: caller,
                pieceLists: pieceLists, cluster: gossip.credentials.cluster,
                observe: { [gossip] node, observation in gossip.observed(node, observation) },
                penalize: { [weak self] node, what in self?.sentBadData(node, what: what) })
        }
    }

    /// Reports that a peer sent bad data, and makes it the last choice for ten minutes.
    package func sentBadData(_ node: NodeID, what: String) {
        counters.count(node) {
            $0.badDataCount += 1
            $0.lastBadData = String(what.prefix(200))
        }
        gossip.observed(node, .sentBadData)
        logger.error("peer \(node) sent bad data: \(what)")
    }
}

extension PeerNetwork {
    /// The partial pieces left by interrupted transfers.
    package var begunPieces: PartialPieceStore? { caller.begunPieces }
}
