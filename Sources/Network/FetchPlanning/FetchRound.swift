internal import Gossip

/// Chooses the requests that a `FetchPlan` sends at one moment (Sources/Cache/sources.md).
///
/// The pieces ahead of the lowest reader are fetched first, in order. Then a rare piece is chosen at random
/// (BitTorrent's rule: Cohen 2003), so that nodes that start together have different pieces to exchange. When no
/// piece is left, the peers share the begun ones, and finally repeat what a slower peer still owes.
struct FetchRound {
    /// A peer whose window has room.
    private struct Candidate {
        let peer: Int
        let window: Int64
        let part: Int64
    }

    /// A peer that is this many times slower than the fastest is not worth its uplink.
    private static let slowFactor = 5.0
    /// The number of pieces among which the rarest is chosen.
    private static let sampleCount = 6
    /// The number of arrived pieces that may wait for the disk.
    private static let verifyingLimit = 8

    private let now: GossipTime
    /// The pieces ahead of the lowest reader.
    private let ahead: Range<Int>
    /// The piece that the reader needs next.
    private let urgent: Int?
    private let rates: [Double]
    /// The nearest peer in another zone.
    private let nearest: Int?
    /// The peer that is known to deliver soonest.
    private var leader: Int?
    /// Whether each peer is asked only for pieces that the leader lacks.
    private var isSuperseded: [Bool] = []

    init(_ plan: FetchPlan, nearest: Int?, reader: Int64, now: GossipTime) {
        (self.nearest, self.now) = (nearest, now)
        let reader = max(0, min(reader, plan.size - 1))
        let first = Int(reader / FetchPlan.pieceLength)
        ahead =
            first..<max(
                first, min(plan.listed, Int((reader + plan.limits.window) / FetchPlan.pieceLength) + 1))
        urgent = plan.ledger.firstMissing(from: first)
        rates = plan.peers.map { $0.rate(now: now) }
        leader = findLeader(plan)
        isSuperseded = plan.peers.indices.map { supersedes($0, plan) }
    }

    func run(_ plan: inout FetchPlan, rng: inout GossipRandom) -> [FetchPlan.Request] {
        for peer in plan.peers.indices {
            plan.peers[peer].noteUse(isSuperseded: isSuperseded[peer], now: now)
        }
        guard plan.listed > 0, plan.ledger.verifying < Self.verifyingLimit else { return [] }
        var candidates = candidates(plan)
        var room = plan.peers.reduce(Int64(plan.limits.atOnce) * FetchPlan.pieceLength) {
            $0 - $1.outstanding
        }
        var requests: [FetchPlan.Request] = []
        while let soonest = soonest(of: candidates, plan) {
            let candidate = candidates[soonest]
            guard candidate.part <= room, let (position, range) = work(for: candidate, &plan, rng: &rng)
            else {
                candidates.remove(at: soonest)
                continue
            }
            plan.requestCount += 1
            let request = FetchPlan.Request(
                node: plan.peers[candidate.peer].node, piece: plan.ledger.begun[position].piece, range: range,
                attempt: plan.ledger.begun[position].attempt, peer: candidate.peer, number: plan.requestCount)
            plan.peers[candidate.peer].ask(request, window: candidate.window, now: now)
            requests.append(request)
            room -= Int64(range.count)
            if !hasRoom(candidate, plan) { candidates.remove(at: soonest) }
        }
        return requests
    }

    // MARK: peers

    private func findLeader(_ plan: FetchPlan) -> Int? {
        var (near, far): (Int?, Int?)
        for peer in plan.peers.indices where plan.peers[peer].isUsable(now: now) && plan.peers[peer].isProven
        {
            // A peer that has not reported its pieces yet may be unreachable.
            guard plan.peers[peer].isWhole || !plan.peers[peer].counted.isEmpty else { continue }
            if plan.peers[peer].isRemote {
                if far.map({ rates[peer] > rates[$0] }) ?? true { far = peer }
            } else if near.map({ rates[peer] > rates[$0] }) ?? true {
                near = peer
            }
        }
        far = plan.bottleneck.preferred ?? far
        guard let near, let far else { return near ?? far }
        return outpaces(far, near, plan) ? far : near
    }

    private func outpaces(_ far: Int, _ near: Int, _ plan: FetchPlan) -> Bool {
        plan.ranking.outpaces(
            plan.peers[far].estimate, plan.peers[near].estimate, for: plan.ledger.missingBytes)
    }

    /// Returns whether a peer would add too little to the leader.
    private func supersedes(_ peer: Int, _ plan: FetchPlan) -> Bool {
        guard let leader, leader != peer else { return false }
        if plan.peers[peer].isRemote, !plan.peers[leader].isRemote { return !outpaces(peer, leader, plan) }
        if plan.peers[peer].isRemote, plan.bottleneck.preferred == leader { return true }
        let isSlow = rates[peer] * Self.slowFactor <= rates[leader]
        if isSlow, plan.peers[peer].isSettled { return true }
        // A peer needs a few round trips to get going, and more to show that it is fast.
        let trips: Double =
            isSlow || plan.peers[peer].estimate.rate == nil ? 8 : plan.peers[peer].delivered == 0 ? 3 : 0
        let rest = Double(plan.ledger.missingBytes) / rates[leader]
        return trips > 0 && rest < trips * plan.peers[peer].roundTrip + 0.01
    }

    private func candidates(_ plan: FetchPlan) -> [Candidate] {
        var (total, sharers) = (0.0, 0)
        for peer in plan.peers.indices where plan.peers[peer].isUsable(now: now) && !isSuperseded[peer] {
            guard plan.peers[peer].isWhole || !plan.peers[peer].pending.isEmpty else { continue }
            sharers += 1
            if plan.peers[peer].isProven { total += rates[peer] }
        }
        // Half of the remaining time leaves room to correct a wrong rate.
        let share = sharers > 1 && total > 0 ? Double(plan.ledger.missingBytes) / total / 2 : .infinity
        return plan.peers.indices.compactMap { peer in
            guard plan.peers[peer].isUsable(now: now) else { return nil }
            let isRemote = plan.peers[peer].isRemote
            // Parts of a small body would cost a fast neighbor more than the whole costs a slow one.
            if !isRemote, plan.size <= 128 << 10, rates[peer] >= 1_000_000, plan.peers[peer].pending.isEmpty {
                return Candidate(peer: peer, window: plan.size, part: plan.size)
            }
            let isFarther = isRemote && nearest.map { $0 != peer && rates[$0] * 3 >= rates[peer] } ?? false
            let (window, part) = plan.peers[peer].window(
                share: share, isFarther: isFarther, isAlone: plan.peers.count == 1)
            let candidate = Candidate(
                peer: peer, window: window, part: isRemote ? min(part, max(1, plan.limits.remotePart)) : part)
            return hasRoom(candidate, plan) ? candidate : nil
        }
    }

    private func hasRoom(_ candidate: Candidate, _ plan: FetchPlan) -> Bool {
        let (count, bytes) = (
            plan.peers[candidate.peer].pending.count, plan.peers[candidate.peer].outstanding
        )
        let limit = plan.limits.perPeer * (plan.peers[candidate.peer].isRemote ? 2 : 1)
        return count == 0 || count < limit && bytes + candidate.part <= candidate.window
    }

    /// Returns the position of the candidate that would deliver another piece first.
    private func soonest(of candidates: [Candidate], _ plan: FetchPlan) -> Int? {
        var best: (position: Int, seconds: Double)?
        let count = min(plan.ledger.missingBytes, FetchPlan.pieceLength)
        for (position, candidate) in candidates.enumerated() {
            let seconds = plan.peers[candidate.peer].seconds(forFurther: count, now: now)
            if best.map({ seconds < $0.seconds }) ?? true { best = (position, seconds) }
        }
        return best?.position
    }

    /// Returns whether others should not wait for a peer.
    private func isDoubtful(_ peer: Int, _ plan: FetchPlan) -> Bool {
        !plan.peers[peer].isProven || isSuperseded[peer] || !plan.peers[peer].isUsable(now: now)
            || plan.peers[peer].isOverdue(now: now)
    }

    // MARK: work

    /// Assigns bytes to a peer.
    /// - Returns: the bytes, and the position of their piece among the begun ones.
    private func work(for candidate: Candidate, _ plan: inout FetchPlan, rng: inout GossipRandom)
        -> (Int, Range<Int64>)?
    {
        let peer = candidate.peer
        if let repeated = repeatRequest(for: candidate, isIdle: false, &plan) { return repeated }
        var position = continued(by: peer, plan)
        if position == nil, let piece = untouchedPiece(for: peer, plan, rng: &rng) {
            position = plan.ledger.begin(piece)
        }
        if let position { plan.ledger.begun[position].owner = peer }
        position = position ?? plan.ledger.begun.firstIndex { $0.attempt == 0 && mayTake($0, peer, plan) }
        guard let position, let open = plan.ledger.begun[position].open.ranges.first else {
            return repeatRequest(for: candidate, isIdle: true, &plan)
        }
        let range = open.lowerBound..<min(open.upperBound, open.lowerBound + candidate.part)
        plan.ledger.begun[position].open.remove(contentsOf: range)
        return (position, range)
    }

    private func mayTake(_ begun: PieceLedger.Begun, _ peer: Int, _ plan: FetchPlan) -> Bool {
        guard !begun.open.isEmpty, begun.piece < plan.listed, plan.peers[peer].has.contains(begun.piece)
        else {
            return false
        }
        if begun.attempt > 0, let owner = begun.owner { return owner == peer }
        return !isSuperseded[peer] || leader.map { !plan.peers[$0].has.contains(begun.piece) } ?? true
    }

    /// Returns whether a peer must leave a piece to the leader, because the reader is waiting for it.
    private func avoids(_ piece: Int, _ peer: Int, _ plan: FetchPlan) -> Bool {
        guard piece == urgent, !plan.peers[peer].isProven, let leader else { return false }
        return plan.peers[leader].has.contains(piece) && rates[leader] * Self.slowFactor > rates[peer]
    }

    /// Returns the position of a begun piece that a peer continues: its own, or one that its owner is too slow for.
    private func continued(by peer: Int, _ plan: FetchPlan) -> Int? {
        plan.ledger.begun.firstIndex { begun in
            guard mayTake(begun, peer, plan) else { return false }
            guard let owner = begun.owner else { return !avoids(begun.piece, peer, plan) }
            if owner == peer { return true }
            guard !isDoubtful(peer, plan) else { return false }
            if begun.piece == urgent, isDoubtful(owner, plan) || rates[owner] * 2 < rates[peer] {
                return true
            }
            return isSuperseded[owner] && ahead.contains(begun.piece)
        }
    }

    private func untouchedPiece(for peer: Int, _ plan: FetchPlan, rng: inout GossipRandom) -> Int? {
        guard plan.ledger.untouchedCount > 0 else { return nil }
        let (has, untouched) = (plan.peers[peer].has.words, plan.ledger.untouched.words)
        let excluded = isSuperseded[peer] ? leader.map { plan.peers[$0].has.words } : nil
        let avoided = urgent.flatMap { avoids($0, peer, plan) ? $0 : nil }
        func first(in pieces: Range<Int>) -> Int? {
            let piece = PieceSet.first(in: pieces) { has[$0] & untouched[$0] & ~(excluded?[$0] ?? 0) }
            guard let piece, piece == avoided else { return piece }
            return first(in: piece + 1..<pieces.upperBound)
        }
        if let piece = first(in: ahead) { return piece }
        guard let lowest = first(in: 0..<plan.listed) else { return nil }
        var rarest = (piece: lowest, holders: Int.max)
        for _ in 0..<Self.sampleCount where rarest.holders > 1 {
            let piece = first(in: Int.random(in: lowest..<plan.listed, using: &rng)..<plan.listed) ?? lowest
            let holders = plan.peers.count { !$0.isDropped && $0.has.contains(piece) }
            if holders < rarest.holders { rarest = (piece, holders) }
        }
        return rarest.piece
    }

    // MARK: repeats

    /// Assigns to a peer bytes that another one owes, if it would deliver them much sooner.
    /// - Parameter isIdle: whether the peer has nothing else to do. Otherwise it only helps the reader.
    private func repeatRequest(for candidate: Candidate, isIdle: Bool, _ plan: inout FetchPlan)
        -> (Int, Range<Int64>)?
    {
        let peer = candidate.peer
        // The request to a peer that has stalled fails, and its bytes are then requested again.
        if plan.ranking.savesBytes, plan.peers[peer].isRemote { return nil }
        let isEnd = isIdle && plan.ledger.untouchedCount == 0
        for owner in plan.peers.indices where owner != peer && !plan.peers[owner].pending.isEmpty {
            guard isEnd || isDoubtful(owner, plan) else { continue }
            var queued: Int64 = 0
            for index in plan.peers[owner].pending.indices {
                let pending = plan.peers[owner].pending[index]
                let request = pending.request
                queued += Int64(request.range.count)
                guard isIdle || request.piece == urgent, request.attempt == 0, request.piece < plan.listed,
                    plan.peers[peer].has.contains(request.piece), let position = plan.position(of: request),
                    let gap = plan.ledger.begun[position].missing.ranges.first(
                        where: pending.unrepeated.overlaps)
                else { continue }
                let owed = gap.clamped(to: pending.unrepeated)
                guard !plan.peers[peer].pending.contains(where: { $0.request.range.overlaps(owed) }),
                    isSooner(
                        candidate, than: owner, for: Int64(owed.count), behind: queued, isEnd: isEnd, plan)
                else { continue }
                let range = owed.lowerBound..<min(owed.upperBound, owed.lowerBound + candidate.part)
                plan.peers[owner].pending[index].unrepeated = range.upperBound..<request.range.upperBound
                return (position, range)
            }
        }
        return nil
    }

    /// Returns whether a repeat of `count` bytes is worth its cost.
    /// - Parameter queued: the bytes that the owner must send until it has answered the request.
    private func isSooner(
        _ candidate: Candidate, than owner: Int, for count: Int64, behind queued: Int64, isEnd: Bool,
        _ plan: FetchPlan
    ) -> Bool {
        let peer = candidate.peer
        if plan.peers[owner].isDropped { return true }
        // The few bytes of a trial are not worth waiting for.
        if isEnd, !plan.peers[owner].isProven, !isDoubtful(peer, plan),
            plan.peers[peer].delivered > 2 * plan.peers[owner].delivered
        {
            return true
        }
        let (silence, isOverdue) = (
            plan.peers[owner].silence(now: now), plan.peers[owner].isOverdue(now: now)
        )
        if isSuperseded[peer], !isOverdue { return false }
        // An overdue response is expected to take as long again.
        let theirs = max(Double(queued) / rates[owner] - silence, isOverdue ? silence : 0)
        let count = isOverdue ? min(count, candidate.part) : count
        let own = plan.peers[peer].seconds(forFurther: count, now: now)
        // The last term keeps fast peers from repeating whole pieces to gain a few milliseconds.
        return own * 1.5 + 0.005 + Double(count) / 10_000_000 < theirs
    }
}
