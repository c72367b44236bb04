internal import ChunkStore
package import Gossip
package import Logging
package import Support

/// The interface through which the rest of the program uses peers: it locates content, follows their
/// downloads and collects their statements.
package final class PeerNetwork: Sendable {
    /// A small, unverified object received from a peer.
    package struct Object: Sendable {
        package let bytes: [UInt8]
        package let metadata: ContentMetadata
        package let peer: NodeID
    }

    package let gossip: any PeerDirectory
    package let clock: any MonotonicClock
    package let counters: ExchangeCounters
    package let services = PeerServices()
    let caller: any PeerCaller
    package let meter: SourceMeter
    let pieceLists: PieceListStore
    let revocations: RevocationAge?
    let logger: Logger
    let leases: ClusterLeases
    let findCalls: FindCalls

    package init(
        gossip: any PeerDirectory, caller: any PeerCaller, pieceLists: PieceListStore,
        counters: ExchangeCounters,
        meter: SourceMeter? = nil, revocations: RevocationAge? = nil,
        clock: any MonotonicClock = ContinuousClock(), logger: Logger
    ) {
        let meter = meter ?? SourceMeter(clock: clock)
        self.clock = clock
        (self.meter, self.revocations) = (meter, revocations)
        (self.gossip, self.caller, self.pieceLists) = (gossip, caller, pieceLists)
        (self.counters, self.logger) = (counters, logger)
        findCalls = FindCalls(caller: caller, clock: clock)
        leases = ClusterLeases(gossip: gossip, caller: caller, clock: clock) { meter.isLinkMetered }
        services.handle(.leases) { [owner = leases.owner] in await owner.answer($0, from: $1) }
    }

    func id(of request: ContentRequest) -> InventoryID {
        switch request.subject {
        case .blob(let digest): InventoryID(blob: digest, secret: gossip.credentials.secret)
        case .reference(let name): InventoryID(reference: name, secret: gossip.credentials.secret)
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
