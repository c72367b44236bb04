/// The receive window that all background transfers from one server share. It keeps the queue in the slowest
/// router short, so that they use an idle link fully but yield to other traffic. This is the idea of LEDBAT (RFC
/// 6817), applied at the receiver as in RFC 9840. It is a pure value, and all times are in seconds.
///
/// The *base* is the round trip with an empty queue, and the *delay* is the excess over it. A window of
/// `rate * (base + delay)` bytes causes exactly that delay on a saturated link. The window is therefore computed
/// from the measured rate once per *round*, which lasts at least one round trip.
struct BackgroundWindow {
    /// The measurements of one connection after a read.
    struct Sample {
        var connection: Int
        /// The bytes received since the connection's previous sample.
        var bytes: Int
        /// The current round trip, or nil if it is not known.
        var roundTrip: Double?
        /// The connection's largest segment in bytes.
        var segmentSize: Int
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
        let previousBase: Double
        var roundsLeft = 3
        var roundTrip = Double.infinity
    }

    private enum Phase {
        /// No queue has been seen yet, and the window grows faster than a sender's slow start.
        case starting
        case steady
        /// The window is held below the link's capacity to measure the base again.
        case draining(Drain)
    }

    /// The delay above which the window shrinks. It grows until the delay is one and a half times as long.
    static let target = 0.04
    /// The base is measured again at multiples of this time, because a route may have become longer. All
    /// windows of the node drain together, so that none mistakes the queue of another for its base.
    static let drainInterval = 20.0
    /// The largest window that TCP can advertise.
    static let maximum = 1 << 30

    private var base: Double
    private(set) var lastSample: Double
    /// The latest known round trip.
    private var roundTrip: Double
    private var window = 16384.0
    private var phase = Phase.starting
    private var round: Round
    /// The rates of the latest rounds in bytes per second. The highest counts, because a loss delays delivery.
    private var rates: [Double] = []
    private var roundsWithoutQueue = 0
    private var connections = 1
    private var lastDrain: Int

    /// - Parameter base: The lowest round trip that the first connection has seen.
    init(base: Double, now: Double) {
        self.base = base
        roundTrip = base
        lastSample = now
        round = Round(start: now)
        lastDrain = Int(now / Self.drainInterval)
    }

    /// Records a sample and returns the window of its connection in bytes.
    mutating func update(_ sample: Sample, now: Double) -> Int {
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
        if case .starting = phase, roundTrip - base <= Self.target { window += 2 * Double(sample.bytes) }
        // A smaller window would stall on delayed acknowledgments, or deliver less than one TLS record within
        // the stall timeout.
        let minimum = max(2 * Double(sample.segmentSize), 1000 * roundTrip)
        if sample.roundTrip != nil {
            round.samples += 1
            round.roundTrip = min(round.roundTrip, roundTrip)
            if round.samples >= 4, now - round.start >= max(round.roundTrip, 0.1) {
                endRound(minimum: minimum, now: now)
            }
        }
        var total = window
        if case .draining = phase { total *= 0.75 * base / (base + Self.target) }
        return Int(min(max(minimum, total / Double(connections)), Double(Self.maximum)))
    }

    private mutating func endRound(minimum: Double, now: Double) {
        let rate = Double(round.bytes) / (now - round.start)
        connections = round.connections.count
        if case .draining(let drain) = phase {
            // TCP cannot retract a window, so a smaller one takes effect only after a while.
            let isInEffect = rate * round.roundTrip <= 1.5 * max(window, Double(connections) * minimum)
            if isInEffect { advance(drain) }
        } else {
            rates = rates.suffix(2) + [rate]
            resize(rate: rates.max() ?? rate)
            drainIfDue(now: now)
        }
        round = Round(start: now)
    }

    private mutating func resize(rate: Double) {
        let delay = round.roundTrip - base
        let fitting = rate * (base + Self.target)
        roundsWithoutQueue = delay < Self.target / 3 ? roundsWithoutQueue + 1 : 0
        guard delay <= Self.target else {
            // The first round includes the wait for the response.
            guard rates.count > 1 else { return }
            window = min(window, fitting)
            phase = .steady
            return
        }
        // Only a link that stays free of a queue gets fast growth, and room to recover from losses.
        if roundsWithoutQueue > 4 { window = max(window, min(1.25 * window, 4 * fitting)) }
        window = max(window, rate * (base + 1.5 * Self.target))
    }

    private mutating func advance(_ drain: Drain) {
        var drain = drain
        drain.roundsLeft -= 1
        drain.roundTrip = min(drain.roundTrip, round.roundTrip)
        phase = .draining(drain)
        guard drain.roundsLeft == 0 else { return }
        base = drain.roundTrip
        phase = .steady
        // The previous base included a queue, and the new one may still include a part of it.
        if base < drain.previousBase - Self.target / 2 {
            window *= (base + Self.target) / (drain.previousBase + Self.target)
            phase = .draining(Drain(previousBase: base))
        }
    }

    private mutating func drainIfDue(now: Double) {
        let interval = Int(now / Self.drainInterval)
        defer { lastDrain = interval }
        if interval != lastDrain, roundsWithoutQueue == 0, case .steady = phase {
            phase = .draining(Drain(previousBase: base))
        }
    }
}
