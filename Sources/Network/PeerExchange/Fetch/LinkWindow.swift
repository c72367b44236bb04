/// A congestion window for requests to a member across the WAN. It limits the outstanding bytes to what the
/// link delivers in half a second, which keeps the link busy, bounds the delay for other traffic, and fits in
/// a router's queue.
///
/// The delivery rate is measured from the bytes received between a request and its response, as in BBR
/// (Cardwell et al. 2016). The best sample of the last seconds is used, because many samples are low only
/// because little was requested.
package struct LinkWindow: Sendable {
    package typealias Instant = ContinuousClock.Instant

    /// An outstanding request.
    package struct Query: Sendable {
        package let count: Int64
        fileprivate let begun: Instant
        /// The total bytes received when the request was sent.
        fileprivate let received: Int64
    }

    /// The bounds of the window: from half a second at 1 Mbit/s, since several nodes may share the link, to a
    /// quarter of a second at 1 Gbit/s.
    private static let sizes: ClosedRange<Int64> = 64 << 10...32 << 20
    /// The bounds of the size of one request.
    private static let grains: ClosedRange<Int64> = 16 << 10...PeerExchange.pieceLength
    private static let memory = Duration.seconds(10)

    /// Starts small, because the link's bandwidth and its other users are not known yet.
    package private(set) var size = Self.sizes.lowerBound
    package private(set) var outstanding: Int64 = 0
    private var received: Int64 = 0
    /// The best rate in bytes per second, in the current period and in the previous one.
    private var best: (now: Double, before: Double) = (0, 0)
    private var span: Instant?
    /// The last rate that exceeded the previous peak by a quarter, and when it was measured.
    private var peak: (pace: Double, since: Instant?) = (0, nil)
    private var quickest = Duration.seconds(60)

    package init() {}

    /// The recommended size of one request in bytes.
    package var grain: Int64 { min(max(size / 8, Self.grains.lowerBound), Self.grains.upperBound) }

    /// Returns whether `count` more bytes may be requested. A request larger than the window is admitted only
    /// when no other is outstanding.
    package func admits(_ count: Int64) -> Bool { outstanding == 0 || outstanding + count <= size }

    package mutating func ask(for count: Int64, now: Instant) -> Query {
        outstanding += count
        return Query(count: count, begun: now, received: received)
    }

    /// Returns whether a response arriving now took little more than the round trip, so the peer did not have
    /// to fetch it first.
    package func isSoon(_ question: Query, now: Instant) -> Bool {
        now - question.begun < quickest + .seconds(1)
    }

    /// Records that a request failed.
    package mutating func failed(_ question: Query) { outstanding -= question.count }

    package mutating func answered(_ question: Query, now: Instant) {
        outstanding -= question.count
        received += question.count
        let took = max(now - question.begun, .microseconds(100))
        quickest = min(quickest, took)
        if span.map({ now - $0 >= Self.memory }) ?? true {
            (span, best) = (now, (0, best.now))
            peak.pace = min(peak.pace, best.before)
        }
        best.now = max(best.now, Double(received - question.received) / (took / .seconds(1)))
        if best.now > peak.pace * 1.25 { peak = (best.now, now) }
        // The round trip may be longer than half a second. While a larger window still raises the rate, the
        // capacity is unknown, so allow 1.5 round trips; a router's queue can absorb the extra half.
        let isGrowing = peak.since.map { now - $0 < quickest * 2 } ?? false
        let reach = max(0.5, quickest / .seconds(1) * (isGrowing ? 1.5 : 1.25))
        let wanted = Int64(min(max(best.now, best.before) * reach, Double(Self.sizes.upperBound)))
        size = max(wanted, Self.sizes.lowerBound)
    }
}
