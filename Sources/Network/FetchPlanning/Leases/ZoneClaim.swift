package import Gossip

/// How far a node is from an upstream. A site that reaches the upstream through another site has more hops than it.
package struct UpstreamDistance: Hashable, Sendable {
    /// The distance of a node that cannot measure it, such as one behind a proxy. It is farther than any other.
    package static let unknown = UpstreamDistance(hops: .max, roundTrip: .zero)

    /// The least hop limit with which packets arrive.
    package var hops: UInt8
    package var roundTrip: Duration

    package init(hops: UInt8, roundTrip: Duration) { (self.hops, self.roundTrip) = (hops, roundTrip) }

    /// Returns the most hops to a node at `other` if this node's path to the upstream passes that node's site, or nil
    /// if it cannot. The limit allows for the way from the path into that site, and for one more router.
    package func hopLimit(through other: UpstreamDistance) -> Int? {
        self != .unknown && other.hops < hops ? Int(hops - other.hops) + 3 : nil
    }
}

/// A zone's request to enter or stay in the `FetchQueue` of a body (Sources/Gossip/wire-formats.md).
package struct ZoneClaim: Hashable, Sendable {
    package enum State: UInt8, CaseIterable, Sendable {
        /// The node has received little, and may still change its source.
        case open
        /// The node lets its rival take the first place.
        case yielding
        /// The node keeps its source.
        case committed
        /// The node has finished or given up.
        case released
    }

    /// How freely a node uses its WAN link.
    package enum Pace: UInt8, CaseIterable, Sendable {
        case full
        /// The transfer yields to other traffic.
        case background
        /// The link is metered or has a bandwidth limit.
        case limited
    }

    package var id: InventoryID
    /// Tells the claims of one download from those of an earlier one in the same zone.
    package var serial: UInt32
    package var state = State.open
    package var pace = Pace.full
    /// Nil until the node has tried to measure it.
    package var distance: UpstreamDistance?
    /// Whether the node has had an answer, and asks only for changes.
    package var isRenewal = false
    /// How long the owner waits for other zones. It is zero if the node does not wait for the answer.
    package var window = Duration.zero
    /// How long the owner waits at most if there are other zones.
    package var limit = Duration.zero

    package init(_ id: InventoryID, serial: UInt32) { (self.id, self.serial) = (id, serial) }
}

/// The owner's reply to a `ZoneClaim`.
package struct ZoneAnswer: Hashable, Sendable {
    /// A node that fetches the body for its zone, or has done so.
    package struct Fetcher: Hashable, Sendable {
        package var node: NodeID
        package var distance: UpstreamDistance
        package var pace: ZoneClaim.Pace
        /// False if the node has finished or given up.
        package var isActive: Bool

        package init(
            _ node: NodeID, distance: UpstreamDistance, pace: ZoneClaim.Pace = .full, isActive: Bool = true
        ) { (self.node, self.distance, self.pace, self.isActive) = (node, distance, pace, isActive) }
    }

    package static let aheadLimit = 8

    /// The number of zones before this one, or nil while the owner is still gathering claims.
    package var position: Int?
    /// Whether other zones want the body too, so that the node must measure its distance.
    package var isContested: Bool
    /// Zones before this one. The first is the one to follow if nothing speaks for another.
    package var ahead: [Fetcher]
    /// A nearer zone that has come later, and waits to learn whether this one yields.
    package var rival: Fetcher?

    package init(
        position: Int? = nil, isContested: Bool = false, ahead: [Fetcher] = [], rival: Fetcher? = nil
    ) {
        (self.position, self.isContested, self.ahead, self.rival) = (position, isContested, ahead, rival)
    }
}
