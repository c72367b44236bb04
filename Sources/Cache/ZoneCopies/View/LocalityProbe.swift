internal import Gossip
internal import PeerExchange

/// Measures whether a member of the zone is on this node's LAN (Sources/Cache/copies.md).
///
/// Load can only slow a sample down, so the best sample decides.
struct LocalityProbe: Sendable {
    struct Result: Sendable {
        let locality: Neighbor.Locality
        /// Whether another measurement over the same path could have another result.
        var isProvisional = true
    }

    private static let roundTripLimit = Duration.milliseconds(5)
    /// 200 Mbit/s.
    private static let bytesPerSecond = 25_000_000.0
    /// A slow link fails on a small transfer, and is spared the larger ones.
    private static let transferSizes = [32 << 10, 256 << 10, ProfileRequest.paddingLimit]

    let network: PeerNetwork
    /// Whether the operator has declared the members to be one site, which makes routed members candidates.
    let isSite: Bool

    func measure(_ member: MemberView) async -> Result {
        guard let path = NetworkPath(to: member.endpoint) else { return Result(locality: .unmeasured) }
        guard path == .onLink || isSite else {
            let way = if case .tunneled(let device) = path { "the tunnel \(device)" } else { "a router" }
            let reason = "it is reached through \(way), and the zone has no name"
            return Result(locality: .remote(reason: reason), isProvisional: false)
        }
        // The first call may include a handshake.
        guard await time(of: 0, from: member.node) != nil,
            let roundTrip = await bestTime(
                of: 0, from: member.node, goal: Self.roundTripLimit, attempts: 24, within: .seconds(1))
        else { return Result(locality: .unmeasured) }
        guard roundTrip <= Self.roundTripLimit else {
            let milliseconds = Int((roundTrip / .milliseconds(1)).rounded(.up))
            return Result(locality: .remote(reason: "its round trip is \(milliseconds) ms"))
        }
        guard path != .onLink else { return Result(locality: .local, isProvisional: false) }
        return await measureThroughput(of: member.node, roundTrip: roundTrip)
    }

    private func measureThroughput(of node: NodeID, roundTrip: Duration) async -> Result {
        if await call(0, from: node) == .unsupported {
            return Result(locality: .remote(reason: "it is routed, and its release cannot measure the link"))
        }
        for size in Self.transferSizes {
            let goal = Self.roundTripLimit + .seconds(Double(size) / Self.bytesPerSecond)
            guard let best = await bestTime(of: size, from: node, goal: goal, attempts: 3, within: goal * 8)
            else { return Result(locality: .unmeasured) }
            guard best <= goal else {
                let megabits = Double(size) * 8e-6 / ((best - roundTrip) / .seconds(1))
                let reason = "it is routed, and the link carries about \(Int(megabits.rounded(.up))) Mbit/s"
                return Result(locality: .remote(reason: reason))
            }
        }
        return Result(locality: .local, isProvisional: false)
    }

    /// Repeats a transfer until one meets the goal, and returns the shortest time. Returns nil if one fails.
    private func bestTime(
        of size: Int, from node: NodeID, goal: Duration, attempts: Int, within limit: Duration
    ) async -> Duration? {
        let deadline = ContinuousClock.now + limit
        var best: Duration?
        for _ in 0..<attempts {
            guard let sample = await time(of: size, from: node) else { return nil }
            best = min(best ?? sample, sample)
            if sample <= goal || .now > deadline { break }
        }
        return best
    }

    private func time(of size: Int, from node: NodeID) async -> Duration? {
        let start = ContinuousClock.now
        switch await call(size, from: node) {
        case .ok(let bytes)? where bytes.count == size: return .now - start
        // The refusal of an earlier release makes the same round trip.
        case .unsupported? where size == 0: return .now - start
        default: return nil
        }
    }

    private func call(_ size: Int, from node: NodeID) async -> PeerReply? {
        await network.call(
            .storeProfile, ProfileRequest.padding(size).encoded, at: node, within: .small(.seconds(3)))
    }
}
