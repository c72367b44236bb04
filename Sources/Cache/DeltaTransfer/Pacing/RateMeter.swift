import FetchPlanning

/// Measures a link by the bytes that arrive while it is continuously in use. Times are in seconds.
struct RateMeter: Sendable {
    private static let resolution = 0.01
    private static let longestWindow = 2.0

    private var samples: [(time: Double, total: Int)] = []
    private var sampleStart = -Double.infinity
    private var total = 0
    private var start: Double?
    private var hasSettled = false

    /// Returns the rate in bytes per second, once enough has arrived. The first third of the time is left out, because
    /// it contains TCP's slow start and the burst that a rate limiter lets through.
    mutating func record(_ count: Int, at time: Double, roundTrip: Double) -> Double? {
        start = start ?? time
        total += count
        // Parts that arrive together form one sample, or a window that begins among them would be too fast.
        if time - sampleStart < Self.resolution { samples.removeLast() } else { sampleStart = time }
        samples.append((time, total))
        let elapsed = time - (start ?? time)
        let windowStart = time - min(Self.longestWindow, elapsed * 2 / 3)
        while samples.count > 2, samples[1].time <= windowStart { samples.removeFirst() }
        guard total >= 4 << 20 || total >= 256 << 10 && elapsed >= max(0.2, 5 * roundTrip),
            time > samples[0].time
        else { return nil }
        let rate = Double(total - samples[0].total) / (time - samples[0].time)
        hasSettled = hasSettled || rate > Pacer.fastRate || !isAccelerating(at: time, roundTrip: roundTrip)
        return hasSettled ? rate : nil
    }

    /// Whether TCP's slow start still limits the rate, which then doubles with every round trip.
    private func isAccelerating(at time: Double, roundTrip: Double) -> Bool {
        guard time - (start ?? time) < 15 * roundTrip else { return false }
        let middle = samples.last { $0.time <= (samples[0].time + time) / 2 } ?? samples[0]
        return total - middle.total > (middle.total - samples[0].total) * 3 / 2
    }
}

/// Recognizes a slow link by how far the end of a short reply is spread out. Times are seconds since the request.
struct LinkProbe: Sendable {
    enum Result: Sendable {
        case slow, fast
        /// The reply was slow, but no slower than TCP's slow start makes it on a fast link.
        case inconclusive
    }

    static let size = 96 << 10
    /// Only this many bytes are timed. A rate limiter may let the others through at once.
    private static let tail = 32 << 10

    private let isWhole: Bool
    private var total = 0
    private var (tailStart, last) = (0.0, 0.0)

    /// - Parameter isWhole: whether the reply is delivered in one piece, so that all of it is timed.
    init(isWhole: Bool = false) { self.isWhole = isWhole }

    mutating func record(_ count: Int, at time: Double) {
        if !isWhole, total == 0 || total + count <= Self.size - Self.tail { tailStart = time }
        (total, last) = (total + count, time)
    }

    func result(roundTrip: Double, slowRate: Double = Pacer.slowRate) -> Result {
        let duration = last - tailStart
        guard duration > Double(Self.tail) / slowRate else { return .fast }
        return duration > (isWhole ? 4 : 1.5) * roundTrip ? .slow : .inconclusive
    }
}
