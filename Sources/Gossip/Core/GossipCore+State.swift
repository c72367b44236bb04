import struct FoundationEssentials.Date

/// Accessors for the data path and for status output.
extension GossipCore {
    public var id: NodeID { cluster.own.id }
    package var certifiedRecord: CertifiedMemberRecord { cluster.own.certifiedRecord }
    /// Returns the latest known certified record of another node.
    func certifiedRecord(of node: NodeID) -> CertifiedMemberRecord? { cluster.certifiedRecord(of: node) }
    package var ownRecord: MemberRecord { cluster.own.record }
    package var health: Int { prober.health }
    /// Counts of dropped datagrams.
    package var drops: DatagramDrops { intake.drops }
    package var memberCount: Int { cluster.memberCount }
    /// The number of objects in this node's inventory.
    public var inventoryCount: Int { cluster.own.log.ids.count }
    /// Returns the addresses of other machines that use this node's key.
    package func ownKeyPlaces(now: GossipTime) -> [Endpoint] { cluster.own.keyPlaces(now: now) }

    /// Returns the members that have an object, in order of preference.
    public func holders(of id: InventoryID, now: GossipTime) -> [NodeID] {
        cluster.holders(of: id, now: now).map { cluster[$0].node }
    }

    /// Returns the standing of the members that have an object, nearest first.
    package func standings(ofHolders id: InventoryID, now: GossipTime) -> [PeerStanding] {
        cluster.holders(of: id, now: now).map { cluster.standing(of: $0, now: now) }
    }

    /// Returns the standing of those of the nodes that are members.
    package func standings(of nodes: [NodeID], now: GossipTime) -> [PeerStanding] {
        nodes.compactMap { cluster.position(of: $0) }.map { cluster.standing(of: $0, now: now) }
    }

    /// Returns the reachable members in order of preference.
    public func nearest(now: GossipTime) -> [NodeID] { cluster.nearest(now: now).map { cluster[$0].node } }

    /// Returns all known members in order of position.
    public func members(now: GossipTime) -> [MemberView] {
        cluster.known.map { MemberView(cluster[$0], now: now) }
    }

    /// Returns the members to show to operators. Nodes that were excluded, have left or were replaced by
    /// another node are omitted after some time.
    package func shownMembers(now: GossipTime) -> [MemberView] {
        shown(now: now).map { MemberView(cluster[$0], now: now) }
    }

    /// Returns the other member of a zone of two, reachable or not.
    package func soleNeighbor(now: GossipTime) -> NodeID? {
        cluster.near.count > 1 ? nil : cluster.soleNeighbor(among: shown(now: now))
    }

    private func shown(now: GossipTime) -> [Int] {
        let living = Set(cluster.reached.map { cluster[$0].endpoint })
        return cluster.known.filter { position in
            let member = cluster[position]
            guard let gone = member.gone else { return true }
            guard cluster.isAdmitted(member) else { return now - gone < Member.shownWhenExcluded }
            let isReplaced = living.contains(member.endpoint)
            return now - gone < (isReplaced ? Member.shownWhenReplaced : Member.shownWhenGone)
        }
    }

    package func view(of node: NodeID, now: GossipTime) -> MemberView? {
        cluster.position(of: node).map { MemberView(cluster[$0], now: now) }
    }

    /// Decides whether this node may communicate with an authenticated node.
    package mutating func admit(_ certifiedRecord: CertifiedMemberRecord, dialed: Endpoint? = nil, wall: Date)
        -> Result<Trust.Admission, TrustError>
    {
        cluster.admit(certifiedRecord, dialed: dialed, now: max(wall, clock.floor))
    }
}
