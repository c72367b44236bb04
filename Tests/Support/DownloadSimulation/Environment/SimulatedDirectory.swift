import Gossip
import PeerExchange
import Synchronization

/// One node's view of `SimulatedGossip`.
final class SimulatedDirectory: PeerDirectory {
    /// How long a query waits for owners that do not answer, in seconds.
    private static let ownerTimeout = 0.5

    private let gossip: SimulatedGossip
    private let world: World
    private let node: Int
    private let proximity: Mutex<[ProximityEstimate]>

    init(_ gossip: SimulatedGossip, node: Int) {
        self.gossip = gossip
        self.node = node
        world = gossip.world
        proximity = Mutex(gossip.world.scenario.nodes.map { _ in ProximityEstimate() })
    }

    var credentials: ClusterCredentials { world.credentials[node] }
    var roles: Roles { credentials.roles }
    var endpoint: Endpoint { Self.endpoint(of: node) }
    var certifiedRecord: CertifiedMemberRecord { preconditionFailure("the simulation has no handshakes") }

    private var others: [Int] { world.credentials.indices.filter { $0 != node } }

    var members: [MemberView] {
        others.map {
            MemberView.make(
                world.credentials[$0], name: "node \($0)", endpoint: Self.endpoint(of: $0),
                state: gossip.isDown($0) ? .dead : .alive, roundTrip: roundTrip(to: $0))
        }
    }

    var soleNeighbor: NodeID? {
        let neighbors = others.map { world.credentials[$0] }.filter { $0.zone == credentials.zone }
        return neighbors.count == 1 ? neighbors[0].id : nil
    }

    func nearest() async -> [NodeID] { ranked(others.filter { !gossip.isDown($0) }).map(\.node) }

    func standings(of nodes: [NodeID]) async -> [PeerStanding] { nodes.compactMap(world.node).map(standing) }

    func observed(_ peer: NodeID, _ observation: PeerObservation) {
        guard let peer = world.node(peer) else { return }
        proximity.withLock { $0[peer].note(observation, now: gossip.now) }
        if observation == .sentBadData { world.journal.facts.withLock { _ = $0.blamed.insert(peer) } }
    }

    func observe(_ handler: @escaping @Sendable (GossipEvent) -> Void) {}

    func certifiedRecord(of node: NodeID) async -> CertifiedMemberRecord? { nil }

    func admit(_ certifiedRecord: CertifiedMemberRecord, dialed: Endpoint?) async -> Result<
        Trust.Admission, TrustError
    > {
        .failure(.notListed)
    }

    func waitForNeighbors() async {}

    func holders(of id: InventoryID) async -> [NodeID] { rankedHolders(of: id).map(\.node) }

    func holders(of ids: [InventoryID]) async -> [[NodeID]] { ids.map { rankedHolders(of: $0).map(\.node) } }

    func standings(ofHolders id: InventoryID) async -> [PeerStanding] { rankedHolders(of: id) }

    func ask(_ id: InventoryID, wantsLease: Bool, suspecting: NodeID?) async -> OwnerResponse {
        let clock = world.clocks[node]
        guard reachesOwner else {
            try? await clock.sleep(seconds: Self.ownerTimeout)
            world.journal.trace(node, "owner: no answer")
            return OwnerResponse.make(.unreachable, holders: [], fetchers: [])
        }
        let answer = gossip.answer(id, wantsLease: wantsLease, suspecting: suspecting, by: node)
        try? await clock.sleep(seconds: 0.002)
        if case .leased(let holder) = answer.lease {
            world.journal.trace(node, "owner: leased by node \(world.node(holder) ?? -1)")
        } else {
            world.journal.trace(node, "owner: \(answer.lease)")
        }
        return answer
    }

    func release(_ id: InventoryID) { if reachesOwner { gossip.release(id, by: node) } }

    private var reachesOwner: Bool { !world.isDead(node) && world.fault(.lostOwner, of: node) == nil }

    private func rankedHolders(of id: InventoryID) -> [PeerStanding] {
        ranked(gossip.holders(of: id).filter { $0 != node })
    }

    /// Puts demoted members last, and neighbors first.
    private func ranked(_ nodes: [Int]) -> [PeerStanding] {
        func rank(_ member: PeerStanding) -> Int { (member.isDemoted ? 2 : 0) + (member.isNeighbor ? 0 : 1) }
        return nodes.map(standing).sorted { rank($0) < rank($1) }
    }

    private func standing(of peer: Int) -> PeerStanding {
        PeerStanding.make(
            world.credentials[peer], isNeighbor: world.credentials[peer].zone == credentials.zone,
            roundTrip: roundTrip(to: peer),
            isDemoted: proximity.withLock { $0[peer].isDemoted(now: gossip.now) })
    }

    private func roundTrip(to peer: Int) -> Duration {
        .seconds(2 * world.scenario.delay(from: node, to: peer))
    }

    /// Returns an address for documentation, to which nothing is sent.
    private static func endpoint(of node: Int) -> Endpoint {
        guard let endpoint = Endpoint(address: [192, 0, 2, UInt8(node + 1)], port: 7946) else {
            preconditionFailure("the address is valid")
        }
        return endpoint
    }
}
