/// What gossip knows about a member as a source of content.
package struct PeerStanding: Hashable, Sendable {
    package let node: NodeID
    package let zone: Zone
    package let isNeighbor: Bool
    /// The round trip to the member, or else to its zone.
    package let roundTrip: Duration?
    /// The position of the member's zone, if the configuration orders it. This node's own zone is first.
    package let place: Int?
    /// Whether the member has failed recently or is suspected to be down.
    package let isDemoted: Bool
}

extension ClusterView {
    /// Returns the reachable members that have an object, nearest first. Suspects are included because they may be
    /// alive.
    func holders(of id: InventoryID, now: GossipTime) -> [Int] {
        sorted(reached.filter { members[$0].inventory.log.ids.contains(id.rawValue) }, now: now)
    }

    /// Returns all reachable members, nearest first.
    func nearest(now: GossipTime) -> [Int] { sorted(reached, now: now) }

    func standing(of position: Int, now: GossipTime) -> PeerStanding {
        let member = members[position]
        let (zone, order) = (member.admission.zone, configuration.zoneOrder)
        let isNeighbor = zone == own.credentials.zone
        return PeerStanding(
            node: member.node, zone: zone, isNeighbor: isNeighbor, roundTrip: roundTrip(to: position),
            place: isNeighbor && !order.isEmpty ? 0 : order.firstIndex(of: zone).map { $0 + 1 },
            isDemoted: member.proximity.isDemoted(now: now) || member.status == .suspect)
    }

    /// Orders members for short requests: demoted ones last, and the others by zone and round trip.
    private func sorted(_ positions: [Int], now: GossipTime) -> [Int] {
        positions.map { position in
            let member = standing(of: position, now: now)
            return (
                member.isDemoted ? 1 : 0, member.isNeighbor ? 0 : member.place ?? .max,
                member.roundTrip ?? .milliseconds(1), position
            )
        }.sorted { $0 < $1 }.map(\.3)
    }
}
