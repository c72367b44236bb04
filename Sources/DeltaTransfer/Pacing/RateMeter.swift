/// Measures a link by the bytes that arrive while it is continuously in use. Times are in seconds.
struct RateMeter: Sendable {
    private static let resolution = 0.01
    private static let longestWindow = 2.0

    private var samples: [(time: Double, total: Int)] = []
    private var sampleStart = -Double.infinity
    private var total = 0
    private var start: Double?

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
        return Double(total - samples[0].total) / (time - samples[0].time)
    }
}

/// Recognizes a slow link by how far the end of a short reply is spread out. Times are seconds since the request.
struct LinkProbe: Sendable {
    static let size = 96 << 10
    /// Only this many bytes are timed. A rate limiter may let the others through at once.
    private static let tail = 32 << 10

    private var hasBegun = false
    private var total = 0
    private var (tailStart, last, longestGap) = (0.0, 0.0, 0.0)

    mutating func record(_ count: Int, at time: Double) {
        total += count
        if !hasBegun || total <= Self.size - Self.tail {
            (hasBegun, tailStart) = (true, time)
        } else {
            longestGap = max(longestGap, time - last)
        }
        last = time
    }

    /// A pause of about one round trip is not counted: the sender was waiting for acknowledgments.
    func isSlow(roundTrip: Double, below rate: Double = Pacer.slowRate) -> Bool {
        let limit = Double(Self.tail) / rate
        let pause = roundTrip > 0.75 * limit && longestGap > roundTrip / 2 ? min(longestGap, roundTrip) : 0
        return last - tailStart - pause > limit
    }
}
