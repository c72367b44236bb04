// Only Gossip creates these values. Their initializers are visible in debug builds.
#if DEBUG
    @testable import Gossip
#else
    import Gossip
#endif

private let needsDebugBuild = "the simulation needs a debug build"

extension OwnerResponse {
    static func make(_ lease: Lease, holders: [NodeID], fetchers: [NodeID]) -> OwnerResponse {
        #if DEBUG
            OwnerResponse(
                lease: lease, holders: holders, fetchers: fetchers, isFirstOwner: lease != .unreachable)
        #else
            fatalError(needsDebugBuild)
        #endif
    }
}

extension PeerStanding {
    static func make(_ member: ClusterCredentials, isNeighbor: Bool, roundTrip: Duration, isDemoted: Bool)
        -> PeerStanding
    {
        #if DEBUG
            PeerStanding(
                node: member.id, zone: member.zone, isNeighbor: isNeighbor, roundTrip: roundTrip, place: nil,
                isDemoted: isDemoted)
        #else
            fatalError(needsDebugBuild)
        #endif
    }
}

extension MemberView {
    static func make(
        _ member: ClusterCredentials, name: String, endpoint: Endpoint, state: State, roundTrip: Duration
    ) -> MemberView {
        #if DEBUG
            MemberView(
                node: member.id, name: name, isParent: false, names: [], endpoint: endpoint,
                zone: member.zone,
                roles: member.roles, state: state, incarnation: Incarnation(boot: 1), software: "simulation",
                protocols: 1...1, expires: nil, roundTrip: roundTrip, inventoryCount: 0, inventorySequence: 0,
                silence: nil, isTunneled: false, keyPlaces: [])
        #else
            fatalError(needsDebugBuild)
        #endif
    }
}
