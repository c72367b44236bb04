package import Gossip

/// What the users of `PeerNetwork` know about the cluster: its members, their content and the zone's leases.
/// `GossipService` is the production implementation, and documents the requirements.
package protocol PeerDirectory: Sendable {
    // MARK: this node

    var credentials: ClusterCredentials { get }
    var certifiedRecord: CertifiedMemberRecord { get }
    var roles: Roles { get }
    var endpoint: Endpoint { get }

    // MARK: members

    var members: [MemberView] { get }
    var soleNeighbor: NodeID? { get }
    func nearest() async -> [NodeID]
    func standings(of nodes: [NodeID]) async -> [PeerStanding]
    func observed(_ node: NodeID, _ observation: PeerObservation)
    func observe(_ handler: @escaping @Sendable (GossipEvent) -> Void)
    func certifiedRecord(of node: NodeID) async -> CertifiedMemberRecord?
    func admit(_ certifiedRecord: CertifiedMemberRecord, dialed: Endpoint?) async -> Result<
        Trust.Admission, TrustError
    >

    // MARK: content

    func waitForNeighbors() async
    func holders(of id: InventoryID) async -> [NodeID]
    func holders(of ids: [InventoryID]) async -> [[NodeID]]
    func standings(ofHolders id: InventoryID) async -> [PeerStanding]

    // MARK: leases

    func ask(_ id: InventoryID, wantsLease: Bool, suspecting: NodeID?) async -> OwnerResponse
    func release(_ id: InventoryID)
}

extension GossipService: PeerDirectory {}
