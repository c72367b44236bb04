internal import Gossip

/// One holder in a transfer: the pieces that it has, its outstanding requests, and the rate at which it answers them.
struct FetchPeer: Sendable {
    /// An outstanding request.
    struct Pending: Sendable {
        let request: FetchPlan.Request
        let asked: GossipTime
        /// The bytes that the peer had delivered when the request was sent.
        let delivered: Int64
        /// The end of the request's range that no other peer is asked for.
        var unrepeated: Range<Int64>
    }

    /// The bytes that a peer has delivered, and the time of the last.
    typealias Progress = (bytes: Int64, at: GossipTime)

    /// The size of the first requests to a peer, which a link of 1 Mbit/s delivers in an eighth of a second.
    static let smallPart: Int64 = 16 << 10
    /// Fewer bytes than this may be the burst that a traffic shaper allows.
    private static let proof: Int64 = 128 << 10
    /// From this rate on, a neighbor is asked for whole pieces.
    private static let wireRate = 25_000_000.0

    let node: NodeID
    /// Starts as this node's estimate of the member, and then follows what this transfer gets from it.
    private(set) var estimate: SourceEstimate
    var has: PieceSet
    /// The peer's byte ranges when their growth last counted as progress.
    var counted: [Range<Int64>] = []
    var isWhole = false
    var isDropped = false

    /// Oldest first.
    var pending: [Pending] = []
    /// The bytes of the outstanding requests.
    private(set) var outstanding: Int64 = 0
    private(set) var delivered: Int64 = 0
    /// Whether the rate rests on enough bytes to rely on the peer.
    private(set) var isProven: Bool
    /// Whether the rate has stopped changing, so that it is a reason to do without the peer.
    private(set) var isSettled: Bool
    /// The rate at its last large change, and the time of that change.
    private var level: (rate: Double, since: GossipTime)?
    /// The limit on outstanding bytes that the deliveries have earned, as in TCP's slow start.
    private var allowance: Int64?
    /// The shortest time that a request has taken, in seconds.
    private var quickest: Double?
    private var firstAsked = GossipTime()
    private var lastArrival = GossipTime()
    /// The time since which the peer is not used because it is slow, and the pause until it is tried again.
    private var rest: (since: GossipTime?, length: Duration) = (nil, .seconds(5))

    /// The number of consecutive failures.
    private(set) var failures = 0
    /// When the last series of failures began, and its length.
    private var outage: (since: GossipTime, count: Int)?
    private(set) var notBefore = GossipTime()

    init(_ node: NodeID, _ estimate: SourceEstimate, pieceCount: Int) {
        (self.node, self.estimate) = (node, estimate)
        has = PieceSet(capacity: pieceCount)
        (isProven, isSettled) = (estimate.rate != nil, estimate.rate != nil)
    }

    var isRemote: Bool { estimate.kind != .neighbor }

    /// Whether this transfer has seen the rate settle.
    var hasSteadyRate: Bool { isSettled && delivered > 0 }
    var progress: Progress { (delivered, lastArrival) }

    func isUsable(now: GossipTime) -> Bool { !isDropped && notBefore <= now }

    // MARK: times

    /// The round trip in seconds when nothing is queued.
    var roundTrip: Double {
        let known = estimate.roundTrip.map(\.inSeconds)
        return min(known ?? quickest ?? 0, quickest ?? .infinity)
    }

    /// A response that takes more seconds than this has waited in a queue.
    private var promptTime: Double { 2 * roundTrip + 0.02 }

    /// Returns the seconds for which the peer has owed a response and sent none.
    func silence(now: GossipTime) -> Double {
        pending.first.map { (now - max($0.asked, lastArrival)).inSeconds } ?? 0
    }

    /// Returns the measured or presumed bytes per second, but no more than the peer's silence allows.
    func rate(now: GossipTime) -> Double {
        let (rate, silence) = (estimate.presumedRate, silence(now: now))
        guard silence > promptTime, let first = pending.first else { return rate }
        return min(
            rate, Double(max(Self.smallPart, Int64(first.request.range.count))) / (silence - roundTrip))
    }

    /// Returns the seconds until `count` further bytes would have arrived.
    func seconds(forFurther count: Int64, now: GossipTime) -> Double {
        roundTrip + Double(outstanding + count) / rate(now: now)
    }

    /// Returns whether the next response is late by more than its expected time.
    func isOverdue(now: GossipTime) -> Bool {
        guard let first = pending.first else { return false }
        return silence(now: now) > promptTime + 2 * Double(first.request.range.count) / estimate.presumedRate
    }

    // MARK: the window

    /// Returns the limit on outstanding bytes, and the size of one request.
    /// - Parameters:
    ///   - share: the seconds of work that the peer may take, so that all peers finish together.
    ///   - isFarther: whether a peer in another zone is nearer, so that this one may turn out to be needless.
    ///   - isAlone: whether the transfer has no other peer.
    func window(share: Double, isFarther: Bool, isAlone: Bool) -> (size: Int64, part: Int64) {
        var size = allowance ?? firstAllowance(isAlone: isAlone)
        var parts: Int64 = isRemote ? 8 : isProven ? 2 : 4
        if let rate = estimate.rate {
            let queue = max(0.025, min(share, isFarther ? 0.08 : isRemote && isAlone ? 0.5 : 0.25))
            var least = Self.smallPart * (isRemote && isAlone ? 4 : 2)
            if !isRemote, isProven, rate >= Self.wireRate { least = 2 * FetchPlan.pieceLength }
            // Requests may be slower than pings, and the known round trip may be out of date.
            size = min(size, max(least, Int64(min(rate * (2 * (quickest ?? roundTrip) + queue), 1e12))))
        }
        // Outstanding pieces take memory on both sides, and four of them fill 10 Gbit/s at a round trip of 3 ms.
        size = min(size, (isRemote ? 8 : 4) * FetchPlan.pieceLength)
        if isRemote, size >= 4 * FetchPlan.pieceLength { parts = 4 }
        let part = min(max(size / parts, min(size, Self.smallPart)), FetchPlan.pieceLength)
        return (size, 1 << (Int64.bitWidth - 1 - part.leadingZeroBitCount))
    }

    /// The link may have changed since it was measured, and a request cannot be taken back.
    private func firstAllowance(isAlone: Bool) -> Int64 {
        let least = Self.smallPart * (isRemote && isAlone ? 4 : 2)
        guard let rate = estimate.rate else { return least }
        if !isRemote, rate >= Self.wireRate { return 2 * FetchPlan.pieceLength }
        let bytes = max(least, Int64(min(rate * (isAlone ? 2 * roundTrip + 0.1 : roundTrip + 0.02), 1e12)))
        return isRemote && !isAlone ? min(bytes, Self.proof) : bytes
    }

    // MARK: events

    mutating func ask(_ request: FetchPlan.Request, window: Int64, now: GossipTime) {
        if allowance == nil { (allowance, isSettled, firstAsked) = (window, false, now) }
        pending.append(Pending(request: request, asked: now, delivered: delivered, unrepeated: request.range))
        outstanding += Int64(request.range.count)
    }

    /// Removes an outstanding request.
    mutating func remove(_ request: FetchPlan.Request) -> Pending? {
        guard let position = pending.firstIndex(where: { $0.request.number == request.number }) else {
            return nil
        }
        outstanding -= Int64(request.range.count)
        return pending.remove(at: position)
    }

    /// Measures the rate from the bytes that arrived between a request and its response, as BBR does.
    mutating func answered(_ answered: Pending, isAlone: Bool, now: GossipTime) {
        let count = Int64(answered.request.range.count)
        let took = max((now - answered.asked).inSeconds, 0.0001)
        (failures, lastArrival, quickest) = (0, now, min(quickest ?? took, took))
        delivered += count
        allowance = allowance.map { $0 + count * (isAlone ? 2 : 1) }
        let sample = Double(delivered - answered.delivered) / took
        var rate = estimate.rate ?? sample
        // A low rate shows the link only if the request has waited in a queue, and not for TCP's slow start.
        let isLimited =
            took > promptTime && (now - firstAsked).inSeconds > 6 * roundTrip
            && delivered - answered.delivered >= Self.smallPart / 2
        if sample > rate || isLimited {
            rate = sample > rate * 1.25 || sample < rate / 2 ? sample : (rate + sample) / 2
        }
        estimate.rate = rate
        if let level, rate < level.rate * 1.25, rate > level.rate / 2 {
            isSettled = isSettled || (now - level.since).inSeconds >= max(0.1, 2 * roundTrip)
        } else {
            (level, isSettled) = ((rate, now), false)
        }
        isProven = isProven || isSettled || delivered >= Self.proof
    }

    /// - Parameter pause: the backoff that the peer requested, or nil if the request failed.
    mutating func failed(_ failed: Pending, pause: Duration?, now: GossipTime) {
        notBefore = now + (pause ?? .milliseconds(100))
        guard pause == nil else { return }
        allowance = nil
        // One outage fails all outstanding requests, however many small parts those are.
        if let last = outage, failed.asked <= last.since {
            outage = (last.since, last.count + 1)
            if last.count >= 2, failed.request.range.count < FetchPlan.pieceLength { return }
        } else {
            outage = (now, 1)
        }
        failures += 1
    }

    /// Lets a peer that is too slow to be used show its rate again, at growing intervals.
    mutating func noteUse(isSuperseded: Bool, now: GossipTime) {
        guard isSuperseded, isSettled else {
            rest.since = nil
            return
        }
        let since = rest.since ?? now
        rest.since = since
        guard now - since >= rest.length else { return }
        (rest, level, allowance, isSettled) = ((nil, rest.length * 4), nil, nil, false)
    }
}

extension Duration {
    var inSeconds: Double { Double(nanoseconds) / 1e9 }
}
