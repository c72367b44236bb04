import ChunkStore
import Gossip
import PeerExchange
import Support
import Synchronization

/// The `PeerClient` that reaches peers over the network.
package final class NetworkPeerClient: PeerClient {
    private let network: PeerNetwork
    private let store: ChunkStore
    private let names: SharedNames
    private let remoteStatements = Mutex(RemoteStatementCache())

    package init(_ network: PeerNetwork, store: ChunkStore, names: SharedNames) {
        (self.network, self.store, self.names) = (network, store, names)
    }

    package func whole(_ request: ContentRequest, limit: Int, waits: Bool) async -> PeerFile? {
        let leases = ActiveLeases.current
        let (object, lease) = await network.fetchWhole(
            request, limit: limit, waits: waits && leases?.isEmpty ?? true)
        if let lease { leases?.hold(lease) }
        guard let object else { return nil }
        return PeerFile(bytes: object.bytes, metadata: object.metadata, peer: PeerName(object.peer))
    }

    package func choose(
        _ request: ContentRequest, having present: [Range<Int64>], localZoneFailed: Bool
    ) async -> PeerChoice {
        switch await network.decide(request, having: present, localZoneFailed: localZoneFailed) {
        case .peers(let transfer, let node, let lease):
            .peers(
                body(request, transfer, at: node), lease: lease)
        case .upstream(let lease, let isBusy): .upstream(lease: lease, isBusy: isBusy)
        }
    }

    package func fetchThroughParent(_ request: ContentRequest, _ file: ParentMembers.File) async -> (
        any PeerBody
    )? {
        guard case .reference(let name) = request.subject, let relatives = names.relatives(of: name),
            let cached = try? await relatives(store), !cached.isEmpty
        else { return nil }
        func member(_ key: String) -> NodeID? {
            network.gossip.members.first { $0.state == .alive && PeerName($0.node).text.hasPrefix(key) }?.node
        }
        guard let key = await file.bring(isMember: { member($0) != nil }), let node = member(key) else {
            return nil
        }
        let deadline = ContinuousClock.now + ParentMembers.timeout
        while !Task.isCancelled, .now < deadline {
            // The blob's chunks are unknown until the parent has cached it.
            switch await network.offer(request, by: node) {
            case .cached(let transfer):
                return body(request, transfer, at: node)
            case .denied: return nil
            case .notYet: try? await Task.sleep(for: .milliseconds(100))
            }
        }
        return nil
    }

    private func body(_ request: ContentRequest, _ transfer: PeerTransfer, at node: NodeID) -> NetworkBody {
        NetworkBody(
            transfer: transfer, delta: VersionDelta(request, transfer, at: node, network, store, names),
            remoteHolder: network.isInOtherZone(node) ? PeerName(node) : nil)
    }

    package func resolveName(_ name: ReferenceName) async -> PeerNameResult {
        let cached: Reference?
        // An unreadable reference may be this node's own upstream response, which statements must not
        // replace.
        do { cached = try await store.reference(name) } catch { return .nothing }
        let (verdict, suspected) = await network.resolveName(name, over: cached.map { .init($0) })
        guard let verdict else {
            // If a reference from peers is cached, it was trusted before and they have nothing newer.
            return suspected.isEmpty || cached != nil ? .nothing : .suspected(suspected)
        }
        var reference = verdict.statement.reference
        reference.access = verdict.access
        return .believed(PeerStatement(reference, signers: verdict.signers.map { PeerName($0) }))
    }

    package func cached(_ names: [ReferenceName], isVerifiable: Bool) async -> Set<ReferenceName> {
        await network.cached(names, isVerifiable: isVerifiable)
    }

    package var own: PeerName? { PeerName(network.gossip.credentials.id) }

    package var mayHavePrivate: Bool { network.gossip.roles.contains(.private) }

    package var begunPieces: PartialPieceStore? { network.begunPieces }

    package func statements(of name: ReferenceName) async -> [PeerStatement] {
        let zone = network.gossip.credentials.zone
        let far = network.gossip.members.filter {
            $0.zone != zone && ($0.state == .alive || $0.state == .suspect)
        }.map { RemoteStatementCache.Member($0.node, sequence: $0.inventorySequence) }
        let known = remoteStatements.withLock { $0.known(of: name, by: far, now: .now) }
        let asked = await network.asked(about: name, atMost: 64).filter { known[$0] == nil }
        let said = await network.statements(about: name, of: asked)
        remoteStatements.withLock { $0.note(said, of: name, by: far, now: .now) }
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
        return body(request, transfer, at: node)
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
}

extension PeerName {
    /// Creates the name from a node's key, without the `NodeID` prefix.
    init(_ node: NodeID) { self.init(String(node.description.dropFirst(NodeID.prefix.count))) }

    fileprivate var node: NodeID? { try? NodeID(parsing: NodeID.prefix + text) }
}

/// A body that is fetched from peers.
private struct NetworkBody: PeerBody {
    let transfer: PeerTransfer
    let delta: VersionDelta?
    let remoteHolder: PeerName?

    var metadata: ContentMetadata { transfer.metadata }
    var peer: PeerName { PeerName(transfer.signer) }

    func run(into ingest: Ingest, reading: @escaping @Sendable () -> Int64) async throws {
        if let delta, ingest.presentCount == 0 {
            try ingest.setSize(transfer.size)
            // After any failure, the bytes that the delta did not supply are fetched as pieces.
            do { try await delta.fill(ingest) } catch {
                if Task.isCancelled { throw CancellationError() }
            }
            if ingest.presentCount == transfer.size { return }
        }
        try await transfer.run(into: ingest, reading: reading)
    }
}
