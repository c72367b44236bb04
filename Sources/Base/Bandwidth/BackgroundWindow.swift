/// The window of a transfer that yields. It keeps the queue in the slowest router short, so that the transfer uses
/// an idle link fully but gives way to other traffic in its own direction. This is the idea of LEDBAT (RFC 6817).
/// A receiver applies it to its receive window, as in RFC 9840, and a sender to its unacknowledged bytes. It is a
/// pure value, and all times are in seconds.
///
/// The *base* is the round trip with empty queues, and the *delay* is the excess over it. The kernel measures the
/// round trip often, and a busy CPU does not distort it. While readings of the remote clock show a queue in the
/// reverse direction, the delay is limited to the one-way delay, which does not include that queue.
///
/// A window of `rate * (roundTrip - delay + target)` bytes makes the delay equal to the target on a saturated link.
/// The window is therefore computed from the measured rate once per *round*, which lasts at least one round trip.
package struct BackgroundWindow: Sendable {
    /// How far a transfer gives way.
    package struct Policy: Sendable {
        /// The delay above which the window shrinks. It grows until the delay is one and a half times as long.
        var target: Double
        /// The growth for each delivered byte until a queue appears.
        var startingGrowth: Double
        /// How long a varying delay must last before it counts as a part of the base.
        var baseLifetime: Double
        /// The part of its best rate that the transfer keeps.
        var minimumShare: Double
        /// The lowest window of a connection in segments, and its lowest rate in bytes per second. Less would stall on
        /// delayed acknowledgments, or look like silence to the receiver.
        var minimumSegments: Double
        var minimumRate: Double

        /// For downloads that no client waits for.
        package static let receiving = Policy(
            target: 0.04, startingGrowth: 2, baseLifetime: 180, minimumShare: 0, minimumSegments: 2,
            minimumRate: 1000)
        /// For replies to another zone, for which a client may be waiting.
        package static let sending = Policy(
            target: 0.025, startingGrowth: 1.25, baseLifetime: 60, minimumShare: 0.125, minimumSegments: 4,
            minimumRate: 4000)
    }

    /// The measurements of one connection after it has made progress.
    package struct Sample: Sendable {
        var connection: Int
        /// The bytes delivered since the connection's previous sample.
        var bytes: Int
        /// The current round trip, or nil if it is not known.
        var roundTrip: Double?
        /// The connection's largest segment in bytes.
        var segmentSize: Int

        package init(connection: Int = 0, bytes: Int, roundTrip: Double?, segmentSize: Int) {
            (self.connection, self.bytes) = (connection, bytes)
            (self.roundTrip, self.segmentSize) = (roundTrip, segmentSize)
        }
    }

    private struct Round {
        let start: Double
        var bytes = 0
        var samples = 0
        /// The lowest round trip, which filters out jitter and pauses of the sender.
        var roundTrip = Double.infinity
        var connections: Set<Int> = []
    }

    private struct Drain {
        /// The bases at its start.
        let previousBase: Double
        let previousForward: Double?
        var rounds = 0
        var readings = 0
        /// The lowest values since it has taken effect.
        var roundTrip = Double.infinity
        var forward = Double.infinity
    }

    private enum Phase {
        /// No queue has been seen yet, and the window grows faster than a sender's slow start.
        case starting
        case steady
        /// The window is held below the link's capacity to measure the base again.
        case draining(Drain)
    }

    /// The base is measured again at multiples of this time, because a route may have become longer. All
    /// windows of the node drain together, so that none mistakes the queue of another for its base.
    static let drainInterval = 20.0
    /// The largest window that TCP can advertise.
    package static let maximum = 1 << 30

    private let policy: Policy
    private let start: Double
    private var base: Double
    /// When the link was last seen without a queue.
    private var lastEmpty: Double
    private var oneWay: OneWayDelay?
    /// The readings since other traffic has appeared.
    private var readings = 0
    /// Whether the window has yet to make up for a delay that has turned out to be in the reverse direction.
    private var isRecovering = false
    private var lastSample: Double
    /// The latest known round trip, and that of the last round without its delay.
    private var roundTrip: Double
    private var emptyRoundTrip: Double
    private var window = 16384.0
    private var phase = Phase.starting
    private var round: Round
    /// The rates of the latest rounds in bytes per second. The highest counts, because a loss delays delivery.
    private var rates: [Double] = []
    /// The highest rate that has lasted for several rounds. It decays with every drain interval.
    private var bestRate = 0.0
    /// The bytes that have been delivered after the first two seconds.
    private var steadyBytes = 0
    private var roundsWithoutQueue = 0
    /// The consecutive rounds whose round trip was longer than this window would make it, and the time of the last.
    private var foreignRounds = 0
    private var lastForeignDelay = -Double.infinity
    private var previousExcess = 0.0
    /// The round trip after its last large change, and the time of that change.
    private var lastChange: (roundTrip: Double, time: Double) = (0, 0)
    private var connections = 1
    private var lastDrain: Int

    /// - Parameter base: The lowest round trip that the first connection has seen.
    package init(_ policy: Policy, base: Double, now: Double) {
        self.policy = policy
        self.base = base
        (roundTrip, emptyRoundTrip) = (base, base)
        (start, lastSample, lastEmpty) = (now, now, now)
        round = Round(start: now)
        lastDrain = Int(now / Self.drainInterval)
    }

    /// Returns whether the link has been unused for so long that a new window must replace this one.
    package func isExpired(now: Double) -> Bool { now - lastSample >= 30 }

    /// Returns the time between readings of the remote clock, for callers to whom each costs a request. Returns nil
    /// if they are not worth their traffic, as for a short transfer.
    package func readingInterval(now: Double) -> Double? {
        guard now - lastSample < 2 else { return nil }
        guard hasReverseQueue || now - lastForeignDelay < 5 else { return steadyBytes > 512 << 10 ? 2 : nil }
        if case .draining = phase { return 0.2 }
        let isUnexplained = roundTrip - base > 2 * policy.target && oneWay?.forwardQueue ?? 0 < policy.target
        return readings < 8 ? 0.2 : min(max(32768 / max(rates.max() ?? 0, 1), 0.2), isUnexplained ? 0.5 : 2)
    }

    /// Records a reading of the remote clock.
    package mutating func record(_ reading: OneWayDelay.Reading, now: Double) {
        let hadReverseQueue = hasReverseQueue
        var oneWay = self.oneWay ?? OneWayDelay(base: reading)
        oneWay.record(reading, now: now)
        readings += 1
        // A delay that is older than the readings may be in either direction, until it changes.
        if roundTrip - base > 2 * policy.target, oneWay.forwardQueue < policy.target / 2 {
            let hasSlowed = rates.last ?? 0 < 0.7 * bestRate
            let hasNeverGrown = self.oneWay == nil && (rates.isEmpty || window < 16384)
            if hasNeverGrown || hasSlowed && readings <= 8 { isRecovering = true }
        }
        self.oneWay = oneWay
        guard hasReverseQueue else { return }
        base = min(base, oneWay.baseRoundTrip)
        if case .draining(var drain) = phase, drain.rounds > 0 {
            drain.readings += 1
            drain.forward = min(drain.forward, reading.forward)
            phase = .draining(drain)
        }
        if !hadReverseQueue, oneWay.forwardQueue < (roundTrip - base) / 2 { isRecovering = true }
    }

    /// Records a sample and returns the window of its connection in bytes.
    package mutating func update(_ sample: Sample, now: Double) -> Int {
        roundTrip = sample.roundTrip ?? roundTrip
        if now - lastSample > max(2 * roundTrip, 0.5) {
            // A pause says nothing about the link's rate.
            round = Round(start: now)
        } else {
            round.bytes += sample.bytes
        }
        lastSample = now
        round.connections.insert(sample.connection)
        connections = max(connections, round.connections.count)
        base = min(base, roundTrip)
        if case .starting = phase, delay(at: roundTrip, now: now) <= policy.target {
            window += policy.startingGrowth * Double(sample.bytes)
        }
        let minimum = max(policy.minimumSegments * Double(sample.segmentSize), policy.minimumRate * roundTrip)
        if sample.roundTrip != nil {
            round.samples += 1
            round.roundTrip = min(round.roundTrip, roundTrip)
            if round.samples >= 4, now - round.start >= max(round.roundTrip, 0.1) {
                endRound(minimum: minimum, now: now)
            }
        }
        var total = window
        if case .draining = phase {
            // A transfer that began behind another one's queue may hold far more than its target.
            let isShared = oneWay != nil && !hasReverseQueue && now - lastForeignDelay < Self.drainInterval
            let factor = isShared && emptyRoundTrip < 0.5 ? 0.2 : 0.75
            total *= factor * emptyRoundTrip / (emptyRoundTrip + policy.target)
        }
        return Int(min(max(minimum, total / Double(connections)), Double(Self.maximum)))
    }

    private func delay(at roundTrip: Double, now: Double) -> Double {
        let excess = roundTrip - base
        guard hasReverseQueue || isRecovering, let oneWay, oneWay.isCurrent(now: now) else { return excess }
        guard hasReverseQueue else {
            // On a thin link, the transfer itself has caused the delay, which then grows with its window.
            return min(excess, max(oneWay.forwardQueue, roundTrip - 1.5 * oneWay.baseRoundTrip))
        }
        // The readings lag, but what exceeds the longest reverse queue must be in this direction.
        let unexplained = roundTrip - oneWay.baseRoundTrip - oneWay.reverseQueue
        // Unless the transfer is slow, its own bursts are the likely cause of a queue.
        let weight = rates.max() ?? 0 > 0.5 * bestRate ? 0.67 : 1
        return min(excess, max(weight * oneWay.forwardQueue, unexplained))
    }

    private var hasReverseQueue: Bool { oneWay?.reverseQueue ?? 0 > policy.target }

    private mutating func endRound(minimum: Double, now: Double) {
        let rate = Double(round.bytes) / (now - round.start)
        connections = round.connections.count
        if case .draining(let drain) = phase {
            // TCP cannot retract a window, so a smaller one takes effect only after a while.
            let isInEffect = rate * round.roundTrip <= 1.5 * max(window, Double(connections) * minimum)
            if isInEffect { advance(drain, now: now) }
        } else {
            rates = rates.suffix(2) + [rate]
            if rates.count == 3 { bestRate = max(bestRate, rates.min() ?? 0) }
            if now - start > 2 { steadyBytes += round.bytes }
            resize(rate: rates.max() ?? rate, now: now)
            noteForeignDelay(rate: rates.max() ?? rate, now: now)
            drainIfDue(now: now)
        }
        round = Round(start: now)
    }

    private mutating func resize(rate: Double, now: Double) {
        let (target, delay) = (policy.target, delay(at: round.roundTrip, now: now))
        emptyRoundTrip = round.roundTrip - delay
        let fitting = rate * (emptyRoundTrip + target)
        roundsWithoutQueue = delay < target / 3 ? roundsWithoutQueue + 1 : 0
        if roundsWithoutQueue > 0 { lastEmpty = now }
        if let oneWay, oneWay.isCurrent(now: now),
            delay > target || !hasReverseQueue && oneWay.forwardQueue > target / 2
        {
            isRecovering = false
        }
        guard delay <= target else {
            // The first round includes the wait for the response.
            guard rates.count > 1 else { return }
            // The acknowledgments of a reverse transfer wait in this direction's queue, which empties the reverse queue.
            // That one fills again as this one shrinks, so the round trip stays longer than `fitting` assumes.
            let isShared = delay > 2.5 * target && rate < 0.7 * bestRate
            let gentle = hasReverseQueue && !isShared ? 0.9 * min(window, rate * round.roundTrip) : 0
            window = max(min(window, fitting), gentle, policy.minimumShare * bestRate * round.roundTrip)
            phase = .steady
            // A first cut that costs rate has met other traffic. Until readings show its direction, the rate is kept,
            // because a sender with BBR takes half a minute to regain it.
            let persists = delay > max(2 * target, 0.75 * previousExcess)
            let hasSlowed = rates.count == 3 && rate > 131_072 && rates.last ?? 0 < 0.6 * rate
            if oneWay == nil, now - start < 6, persists, hasSlowed {
                window = max(window, 1.25 * rate * round.roundTrip)
                lastForeignDelay = now
            }
            return
        }
        if isRecovering, roundsWithoutQueue > 0 {
            window = max(window, min(2 * window, 1.6 * fitting), bestRate * emptyRoundTrip)
        }
        // Only a link that stays free of a queue gets fast growth, and room to recover from losses.
        if roundsWithoutQueue > 4 {
            window = max(window, min((hasReverseQueue ? 1.1 : 1.25) * window, 4 * fitting))
        }
        // The one-way delay reveals a new queue late, so the window approaches the known capacity slowly.
        let isCautious = hasReverseQueue && rate > 0.9 * bestRate
        window = max(window, rate * (emptyRoundTrip + (isCautious ? 0.5 : 1.5) * target))
    }

    /// Looks for a delay that shrinking the window does not remove, or that costs rate.
    private mutating func noteForeignDelay(rate: Double, now: Double) {
        let excess = round.roundTrip - base
        // A long base may include a reverse queue, whose bursts lengthen most round trips but not the shortest.
        let isForeign =
            excess > 2 * policy.target && (rate > 65536 || oneWay == nil)
            || excess > policy.target && rate < 0.8 * bestRate
            || base > 0.15 && rate > 65536 && roundTrip - base > policy.target && now - start < 5
        // The queue that the start has left behind shrinks.
        foreignRounds = isForeign && excess > 0.9 * previousExcess - 0.1 * base ? foreignRounds + 1 : 0
        previousExcess = excess
        if abs(round.roundTrip - lastChange.roundTrip) > 0.75 * policy.target {
            lastChange = (round.roundTrip, now)
        }
        // The first reading may cost a handshake.
        guard foreignRounds >= (oneWay == nil ? 3 : 1) else { return }
        if now - lastForeignDelay > 5 { readings = 0 }
        lastForeignDelay = now
    }

    private mutating func beginDrain() {
        phase = .draining(Drain(previousBase: base, previousForward: oneWay?.base.forward))
    }

    private mutating func advance(_ drain: Drain, now: Double) {
        var drain = drain
        drain.rounds += 1
        drain.roundTrip = min(drain.roundTrip, round.roundTrip)
        phase = .draining(drain)
        let hasClock = hasReverseQueue && oneWay?.isCurrent(now: now) == true
        guard drain.rounds >= 3, drain.readings >= 2 || !hasClock else { return }
        phase = .steady
        if drain.roundTrip - base < policy.target / 2 { lastEmpty = now }
        // A longer route gives a constant delay, whereas the queue of a TCP transfer rises and falls. Without readings,
        // that queue may be in the reverse direction, so the base is replaced regardless.
        let isRoute = oneWay?.isCurrent(now: now) != true || now - lastChange.time > 12
        if isRoute || now - lastEmpty >= policy.baseLifetime {
            if hasClock { oneWay?.rebase(forward: drain.forward) }
            base = min(drain.roundTrip, hasClock ? oneWay?.baseRoundTrip ?? 0 : .infinity)
        }
        var decrease = drain.previousBase - base
        if hasClock, let before = drain.previousForward { decrease = before - drain.forward }
        // The previous base included a queue, and the new one may still include a part of it.
        guard decrease > policy.target / 2 else { return }
        let empty = max(base, emptyRoundTrip - decrease)
        window *= (empty + policy.target) / (empty + decrease + policy.target)
        emptyRoundTrip = empty
        beginDrain()
    }

    private mutating func drainIfDue(now: Double) {
        let interval = Int(now / Self.drainInterval)
        guard interval != lastDrain else { return }
        lastDrain = interval
        bestRate *= 0.9
        if hasReverseQueue, now - lastEmpty < Self.drainInterval / 2 { return }
        if roundsWithoutQueue == 0, case .steady = phase { beginDrain() }
    }
}
