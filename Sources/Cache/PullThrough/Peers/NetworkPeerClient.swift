import ChunkStore
import FetchPlanning
import Gossip
import PeerExchange
import Support
import Synchronization
import Upstream

/// The `PeerClient` that reaches peers over the network.
package final class NetworkPeerClient: PeerClient {
    private let network: PeerNetwork
    private let exchange: StatementExchange
    private let remoteStatements = Mutex(RemoteStatementCache())

    package init(_ network: PeerNetwork) {
        (self.network, exchange) = (network, StatementExchange(network))
    }

    package func whole(_ request: ContentRequest, limit: Int, waits: Bool) async -> PeerFile? {
        let leases = ActiveLeases.current
        let (object, lease) = await network.fetchWhole(
            request, limit: limit, waits: waits && leases?.isEmpty ?? true, children: children)
        if let lease { leases?.hold(lease) }
        guard let object else { return nil }
        return PeerFile(bytes: object.bytes, metadata: object.metadata, peer: PeerName(object.peer))
    }

    package func choose(
        _ request: ContentRequest, _ search: SourceSearch
    ) async -> PeerChoice {
        var search = search
        search.children = children
        switch await network.decide(request, search) {
        case .peers(let transfer, let source, let lease, let following):
            let isRemote = source.kind == .otherZone
            // A neighbor that is still downloading is as fast as the link that this node would use too.
            let body = NetworkBody(
                transfer: transfer, remoteHolder: isRemote ? source.id.node.map(PeerName.init) : nil,
                estimate: isRemote || transfer.isFromCompleteCopy ? source : nil, following: following)
            return .peers(body, lease: lease)
        case .upstream(let lease, let isBusy, let passesHolders):
            return .upstream(lease: lease, isBusy: isBusy, passesHolders: passesHolders)
        }
    }

    /// The members of this node's zone that have passed the current request on to it as their parent.
    private var children: Set<NodeID> {
        let hops = RequestChain.current.hops
        guard !hops.isEmpty else { return [] }
        let near = members.filter { member in
            member.isNear && hops.contains { member.name.text.hasPrefix($0.id) }
        }
        return Set(near.compactMap(\.name.node))
    }

    private func body(_ transfer: PeerTransfer, at node: NodeID) -> NetworkBody {
        NetworkBody(transfer: transfer, remoteHolder: network.isInOtherZone(node) ? PeerName(node) : nil)
    }

    package func answers(about name: ReferenceName, orNotFound missing: ReferenceName?, _ survey: PeerSurvey)
        async
        -> [PeerAnswer]
    {
        await exchange.answers(about: name, orNotFound: missing, survey)
    }

    package func announce(_ answer: AnswerID, for name: ReferenceName, orNotFound missing: ReferenceName?)
        async
    {
        await exchange.announce(answer, for: name, orNotFound: missing)
    }

    package func announceSilence(of upstream: String) async { await exchange.announceSilence(of: upstream) }

    package func trusts(_ peer: PeerName) -> Bool { peer.node.map(network.trustedMembers.contains) ?? false }

    package func cached(_ names: [ReferenceName], isVerifiable: Bool) async -> Set<ReferenceName> {
        await network.cached(names, isVerifiable: isVerifiable)
    }

    package var own: PeerName? { PeerName(network.gossip.credentials.id) }

    package var mayHavePrivate: Bool { network.gossip.roles.contains(.private) }

    package var hasTrustedNeighbor: Bool {
        network.trustedNeighbors.contains { $0.state == .alive || $0.state == .suspect }
    }

    package var begunPieces: PartialPieceStore? { network.begunPieces }

    package func statements(of name: ReferenceName) async -> [PeerStatement] {
        let zone = network.gossip.credentials.zone
        let far = network.gossip.members.filter {
            $0.zone != zone && ($0.state == .alive || $0.state == .suspect)
        }.map { RemoteStatementCache.Member($0.node, sequence: $0.inventorySequence) }
        let known = remoteStatements.withLock { $0.known(of: name, by: far, now: network.clock.now) }
        let asked = await network.asked(about: name, atMost: 64).filter { known[$0] == nil }
        let said = await network.statements(about: name, of: asked)
        remoteStatements.withLock { $0.note(said, of: name, by: far, now: network.clock.now) }
        return (Array(known.values) + Array(said.values)).compactMap { statement in
            statement.map { PeerStatement($0.reference, signers: [PeerName($0.signer)]) }
        }
    }

    package func whole(_ request: ContentRequest, limit: Int, at peer: PeerName) async -> PeerFile? {
        guard let node = peer.node, let object = await network.whole(request, limit: limit, at: node) else {
            return nil
        }
        return PeerFile(bytes: object.bytes, metadata: object.metadata, peer: peer)
    }

    package func body(_ request: ContentRequest, at peer: PeerName) async -> (any PeerBody)? {
        guard let node = peer.node, case .cached(let transfer) = await network.offer(request, by: node) else {
            return nil
        }
        return body(transfer, at: node)
    }

    package func choose(_ request: ContentRequest, at peer: PeerName) async -> PeerChoice {
        guard let node = peer.node else { return .upstream(lease: nil) }
        return switch await network.offer(request, by: node) {
        case .cached(let transfer): .peers(body(transfer, at: node), lease: nil)
        case .busy: .upstream(lease: nil, isBusy: true)
        case .notYet, .denied: .upstream(lease: nil)
        }
    }

    package func partials(of request: ContentRequest) async -> [PartialTransfer] {
        await network.partials(of: request)
    }

    package func holders(of request: ContentRequest, for count: Int64) async -> [SourceEstimate] {
        await network.holders(of: request, for: count)
    }

    package var members: [PeerMember] {
        let own = network.gossip.credentials
        // A node leaves whenever it stops cleanly, and it still has its replicas then.
        return network.gossip.members.filter { $0.node != own.id }.map { member in
            let name = PeerName(member.node)
            return PeerMember(
                name, label: member.name ?? String(name.text.prefix(12)), isNear: member.zone == own.zone,
                isAlive: member.state != .dead && member.state != .left,
                isPrivate: member.roles.contains(.private))
        }
    }

    package func callHosting(_ request: [UInt8], at peer: PeerName, silence: Duration) async -> PeerReply? {
        guard let node = peer.node else { return nil }
        return await network.callHosting(request, at: node, silence: silence)
    }

    package func callDelta(_ request: [UInt8], at peer: PeerName, silence: Duration) async throws -> PeerReply
    {
        guard let node = peer.node else { throw PeerFailure.unknown }
        return try await network.callDelta(request, at: node, silence: silence)
    }

    package func sentBadData(_ peer: PeerName, what: String) async {
        guard let node = peer.node else { return }
        network.sentBadData(node, what: what)
    }

    package func reject(_ request: ContentRequest, at peer: PeerName) {
        if let node = peer.node { network.reject(request, at: node) }
    }
}

/// A body that is fetched from peers.
private struct NetworkBody: PeerBody {
    let transfer: PeerTransfer
    let remoteHolder: PeerName?
    var estimate: SourceEstimate?
    var following: PeerNetwork.Following?

    var metadata: ContentMetadata { transfer.metadata }
    var peer: PeerName { PeerName(transfer.signer) }

    func run(into ingest: Ingest, reading: @escaping @Sendable () -> Int64) async throws {
        try await transfer.run(into: ingest, reading: reading)
    }

    func orderedReader(from offset: Int64, to end: Int64?) -> OrderedReader? {
        transfer.orderedReader(from: offset, to: end)
    }
}
