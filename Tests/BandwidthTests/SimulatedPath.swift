@testable import Bandwidth

/// A fluid model of a path with a queue in each direction, on which one transfer uses a `BackgroundWindow`. Bytes
/// beyond the bandwidth-delay product wait in the queue. All times are in seconds.
struct SimulatedPath {
    /// An ordinary transfer, which fills a queue until it overflows and then backs off by 30%, as CUBIC does.
    struct OrdinaryTransfer {
        var window = 14480.0
        var isStarting = true

        mutating func advance(by step: Double, roundTrip: Double, overflows: Bool) {
            if overflows {
                (window, isStarting) = (window * 0.7, false)
            } else {
                window += isStarting ? window * step / roundTrip : max(1448 / roundTrip, 0.06 * window) * step
            }
        }
    }

    struct Result {
        /// The shares of the capacity that this transfer and the competing one have used.
        var use = 0.0
        var competingUse = 0.0
        /// The mean and the highest time in the transfer's own queue.
        var meanDelay = 0.0
        var delay = 0.0
        var readings = 0
    }

    enum RemoteClock {
        case unavailable
        /// A receiver reads it at `BackgroundWindow.readingInterval`.
        case onRequest
        /// A sender gets readings with its data.
        case continuous
    }

    /// Bytes per second.
    var capacity: Double
    var base: Double
    /// The longest wait in each queue.
    var buffer = 0.3
    /// A constant delay that other traffic causes in the transfer's direction.
    var foreignDelay = 0.0
    /// Other traffic in the transfer's direction, and in the opposite one, which has 1 Mbit/s.
    var competing: OrdinaryTransfer?
    var opposite: OrdinaryTransfer?
    var clock: RemoteClock
    /// The offset of the remote clock.
    var clockOffset = 1e6
    /// The mean time for which a busy CPU delays a reading.
    var noise = 0.002
    private(set) var now: Double
    private var shares: [Double]
    private var window: BackgroundWindow
    private var random: UInt64
    private var nextReading = 0.0
    private var lastLoss = 0.0
    private var lastReverseLoss = 0.0
    private var queues = (forward: 0.0, reverse: 0.0)
    /// The congestion windows of the transfer's own connections.
    private var limits: [OrdinaryTransfer]
    /// Measurements on their way, with the times of their arrival.
    private var readings: [(time: Double, reading: OneWayDelay.Reading)] = []
    private var roundTrips: [(time: Double, roundTrip: Double)] = []
    private var measuredRoundTrip: Double?
    private let policy: BackgroundWindow.Policy
    private var isRunning = true

    init(
        _ policy: BackgroundWindow.Policy = .receiving, bits: Double, base: Double, connections: Int = 4,
        clock: RemoteClock = .onRequest, seed: UInt64 = 0
    ) {
        (capacity, self.base, self.clock, self.policy, random) = (bits / 8, base, clock, policy, seed)
        now = Double(seed % 20)
        shares = Array(repeating: 14480, count: connections)
        limits = Array(repeating: OrdinaryTransfer(), count: connections)
        window = BackgroundWindow(policy, base: base, now: now)
    }

    /// Lets the other traffic run alone, and then starts the transfer.
    /// - Parameter knowsBase: Whether its connections are older than the other traffic.
    mutating func start(after seconds: Double, knowsBase: Bool = false) {
        isRunning = false
        run(for: seconds)
        isRunning = true
        window = BackgroundWindow(
            policy, base: knowsBase ? base : roundTrips.last?.roundTrip ?? base, now: now)
    }

    @discardableResult
    mutating func run(for seconds: Double) -> Result {
        let (step, end) = (0.01, now + seconds)
        var result = Result()
        while now < end {
            now += step
            let (own, other) = (isRunning ? shares.reduce(0, +) : 0, competing?.window ?? 0)
            let (forward, reverse) = advanceQueues(
                by: step, forward: (own + other) / capacity, reverse: (opposite?.window ?? 0) / 125_000)
            let roundTrip = base + reverse + forward
            let hasLoss = forward > buffer && now - lastLoss > roundTrip
            if hasLoss { lastLoss = now }
            if hasLoss || forward <= buffer {
                competing?.advance(by: step, roundTrip: roundTrip, overflows: hasLoss)
            }
            let hasReverseLoss = reverse > buffer && now - lastReverseLoss > roundTrip
            if hasReverseLoss { lastReverseLoss = now }
            if hasReverseLoss || reverse <= buffer {
                opposite?.advance(by: step, roundTrip: roundTrip, overflows: hasReverseLoss)
            }
            result.use += step * own / roundTrip / capacity / seconds
            result.competingUse += step * other / roundTrip / capacity / seconds
            result.meanDelay += step * forward / seconds
            result.delay = max(result.delay, forward)
            roundTrips.append((now + forward + base / 2, roundTrip))
            while let first = roundTrips.first, first.time <= now {
                measuredRoundTrip = roundTrips.removeFirst().roundTrip
            }
            guard isRunning else { continue }
            if readClock(forward: forward + base / 2, reverse: reverse + base / 2) { result.readings += 1 }
            for connection in shares.indices {
                let delivered = step * shares[connection] / max(roundTrip, (own + other) / capacity)
                let sample = BackgroundWindow.Sample(
                    connection: connection, bytes: Int(delivered), roundTrip: measuredRoundTrip,
                    segmentSize: 1448)
                let size = Double(window.update(sample, now: now))
                let isHit = hasLoss && unit() < 3 * shares[connection] / (own + other)
                if isHit { limits[connection].window = shares[connection] }
                if isHit || limits[connection].window < size {
                    limits[connection].advance(by: step, roundTrip: roundTrip, overflows: isHit)
                }
                // A window shrinks only as data arrives.
                shares[connection] = min(max(size, shares[connection] - delivered), limits[connection].window)
            }
        }
        return result
    }

    /// Lets each queue grow while more arrives than leaves. The arguments are the times that the windows take to send.
    private mutating func advanceQueues(by step: Double, forward: Double, reverse: Double) -> (Double, Double)
    {
        let roundTrip = base + queues.forward + queues.reverse
        func advanced(_ queue: Double, _ window: Double) -> Double {
            let excess = window - roundTrip
            return max(0, queue + excess * min(1, 2 * step / roundTrip))
        }
        queues = (max(foreignDelay, advanced(queues.forward, forward)), advanced(queues.reverse, reverse))
        return queues
    }

    /// Delivers the readings that are due, and returns whether it has begun another.
    private mutating func readClock(forward: Double, reverse: Double) -> Bool {
        while let first = readings.first, first.time <= now {
            window.record(readings.removeFirst().reading, now: now)
        }
        let interval: Double? =
            switch clock {
            case .unavailable: nil
            case .onRequest: readings.isEmpty ? window.readingInterval(now: now) : nil
            case .continuous: 0.05
            }
        guard let interval, now >= nextReading else { return false }
        nextReading = now + interval
        let reading = OneWayDelay.Reading(
            forward: forward + 2 * noise * unit() - clockOffset,
            reverse: reverse + 2 * noise * unit() + clockOffset)
        readings.append((now + forward + reverse, reading))
        return true
    }

    /// Returns a pseudorandom number from 0 to 1.
    private mutating func unit() -> Double {
        random = random &* 6_364_136_223_846_793_005 &+ 1_442_695_040_888_963_407
        return Double(random >> 11) / Double(1 << 53)
    }
}
