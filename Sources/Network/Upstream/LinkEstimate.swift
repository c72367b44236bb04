/// What the connections to one origin reveal about the link, and the timeouts that follow from it. It is a pure
/// value: callers pass in the time.
struct LinkEstimate {
    typealias Instant = ContinuousClock.Instant

    /// How long measurements remain valid.
    static let lifetime = Duration.seconds(120)
    /// How long a peak of the round trip outweighs lower measurements.
    private static let peakLifetime = Duration.seconds(30)

    private var peak: (roundTrip: Duration, time: Instant)?
    private var lastArrival: Instant?

    /// Records that bytes of a response have arrived.
    mutating func record(roundTrip: Duration, now: Instant) {
        lastArrival = now
        if let peak, roundTrip < peak.roundTrip, now - peak.time < Self.peakLifetime { return }
        peak = (roundTrip, now)
    }

    /// Returns the recent peak of the round trip, or nil if there is no valid measurement.
    func roundTrip(now: Instant) -> Duration? {
        peak.flatMap { now - $0.time < Self.lifetime ? $0.roundTrip : nil }
    }

    /// Returns whether responses are arriving.
    func isReceiving(now: Instant) -> Bool {
        lastArrival.map { now - $0 <= max(.seconds(2), (roundTrip(now: now) ?? .zero) * 2) } ?? false
    }

    /// Returns whether `connectTimeout` is too short for the handshakes and one retransmission.
    func isSlow(for connectTimeout: Duration, now: Instant) -> Bool {
        roundTrip(now: now).map { $0 > max(.seconds(1), connectTimeout / 5) } ?? false
    }

    /// Returns `minimum`, doubled up to three times until it covers six round trips.
    func deadConnectionTimeout(atLeast minimum: Duration, now: Instant) -> Duration {
        let needed = (roundTrip(now: now) ?? .zero) * 6
        return [1, 2, 4].map { minimum * $0 }.first { $0 >= needed } ?? minimum * 8
    }
}
