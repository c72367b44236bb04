internal import Gossip
internal import PeerExchange

/// Measures whether a member of the zone is on this node's LAN (Sources/Cache/copies.md).
///
/// Load can only slow a sample down, so the best sample decides.
struct LocalityProbe: Sendable {
    struct Result: Sendable {
        enum Repetition {
            /// Another measurement over the same path would have the same result.
            case never
            case soon
            /// The result is reliable, and another measurement would cost a slow link more bytes.
            case rarely
        }

        let locality: Neighbor.Locality
        var repetition = Repetition.soon
    }

    private static let roundTripLimit = Duration.milliseconds(5)
    /// 200 Mbit/s.
    private static let bytesPerSecond = 25_000_000.0
    /// A slow link fails on a small transfer, and is spared the larger ones.
    private static let transferSizes = [64 << 10, 256 << 10, ProfileRequest.paddingLimit]

    let network: PeerNetwork
    /// Whether the operator has declared the members to be one site, which makes routed members candidates.
    let isSite: Bool

    func measure(_ member: MemberView) async -> Result {
        guard let path = NetworkPath(to: member.endpoint) else { return Result(locality: .unmeasured) }
        guard path != .ownMachine else { return Result(locality: .local, repetition: .never) }
        guard path == .onLink || isSite else {
            let way = if case .tunneled(let device) = path { "the tunnel \(device)" } else { "a router" }
            let reason = "it is reached through \(way), and the zone has no name"
            return Result(locality: .remote(reason: reason), repetition: .never)
        }
        let roundTrip = await best(of: 5, goal: Self.roundTripLimit, within: .seconds(1)) {
            await member.endpoint.handshakeTime(within: .seconds(3))
        }
        guard let roundTrip else { return Result(locality: .unmeasured) }
        guard roundTrip <= Self.roundTripLimit else {
            let milliseconds = Int((roundTrip / .milliseconds(1)).rounded(.up))
            return Result(locality: .remote(reason: "its round trip is \(milliseconds) ms"))
        }
        guard path != .onLink else { return Result(locality: .local, repetition: .never) }
        return await measureThroughput(of: member.node, roundTrip: roundTrip)
    }

    private func measureThroughput(of node: NodeID, roundTrip: Duration) async -> Result {
        // The first call may have to open a session.
        if await call(0, from: node) == .unsupported {
            return Result(locality: .remote(reason: "it is routed, and its release cannot measure the link"))
        }
        let prompt = roundTrip + Self.roundTripLimit
        guard
            let delay = await best(
                of: 24, goal: prompt, within: .seconds(1), { await time(of: 0, from: node) })
        else { return Result(locality: .unmeasured) }
        guard delay <= prompt else {
            return Result(
                locality: .remote(reason: "it is routed, and responds too slowly to measure the link"))
        }
        for size in Self.transferSizes {
            let goal = prompt + .seconds(Double(size) / Self.bytesPerSecond)
            guard
                let span = await best(
                    of: 3, goal: goal, within: goal * 8, { await time(of: size, from: node) })
            else { return Result(locality: .unmeasured) }
            guard span <= goal else {
                let megabits = Double(size) * 8e-6 / ((span - roundTrip) / .seconds(1))
                let reason = "it is routed, and the link carries about \(Int(megabits.rounded(.up))) Mbit/s"
                let isQuiet = await respondsSteadily(node, within: roundTrip + .milliseconds(2))
                return Result(locality: .remote(reason: reason), repetition: isQuiet ? .rarely : .soon)
            }
        }
        return Result(locality: .local, repetition: .never)
    }

    /// Returns whether neither machine is busy, so that only the link can have slowed a transfer down.
    private func respondsSteadily(_ node: NodeID, within limit: Duration) async -> Bool {
        for _ in 0..<8 {
            guard let sample = await time(of: 0, from: node), sample <= limit else { return false }
        }
        return true
    }

    /// Takes samples until one meets the goal, and returns the shortest. Returns nil if one fails.
    private func best(
        of attempts: Int, goal: Duration, within limit: Duration, _ sample: () async -> Duration?
    ) async -> Duration? {
        let deadline = network.clock.now + limit
        var best: Duration?
        for _ in 0..<attempts {
            guard let span = await sample() else { return nil }
            best = min(best ?? span, span)
            if span <= goal || network.clock.now > deadline { break }
        }
        return best
    }

    private func time(of size: Int, from node: NodeID) async -> Duration? {
        let start = network.clock.now
        guard case .ok(let bytes)? = await call(size, from: node), bytes.count == size else { return nil }
        return network.clock.now - start
    }

    private func call(_ size: Int, from node: NodeID) async -> PeerReply? {
        await network.call(
            .storeProfile, ProfileRequest.padding(size).encoded, at: node, within: .small(.seconds(3)))
    }
}
