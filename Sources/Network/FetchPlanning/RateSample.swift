internal import Glibc
package import Gossip

/// The arrivals of a stretch of time in which a link is in use, and the rate that they show (Sources/Cache/sources.md).
///
/// The rate is that of the last two thirds, because the first third contains TCP's slow start and the burst that a
/// traffic shaper lets through. Rates are in bytes per second.
package struct RateSample: Sendable {
    private struct Point {
        let at: GossipTime
        /// The bytes that had arrived by then.
        let bytes: Int64

        func rate(to later: Point) -> Double {
            Double(later.bytes - bytes) / max((later.at - at).inSeconds, 1e-6)
        }
    }

    /// Bytes that arrive within this time form one point.
    private static let resolution = Duration.milliseconds(10)
    private static let longestWindow = Duration.seconds(2)
    /// The halves of a window agree if their rates are within this factor.
    private static let tolerance = 1.5
    /// The bytes that TCP sends in its first round trip.
    private static let initialWindow: Int64 = 12 << 10
    /// A longer pause between two observations means that this node itself is not running.
    private static let longestPause = Duration.milliseconds(300)
    /// A transfer that grows by fewer bytes only keeps a client waiting, or ends a piece.
    private static let smallestStep: Int64 = 4096

    private let roundTrip: Duration
    private var leastSpan: Duration
    private var points: [Point] = []
    private var start = GossipTime()
    /// When the first bytes of the newest point arrived.
    private var pointStart: GossipTime?
    /// The last observation of a transfer.
    private var observed: Point?
    /// The bytes that the transfer had before the sample.
    private var earlier: Int64 = 0
    /// The first of the latest observations in a row at which the store was writing.
    private var writingSince: GossipTime?

    /// Begins a sample whose bytes are reported with `add`.
    /// - Parameter bytes: the bytes that have arrived before `start`, and are not timed.
    package init(start: GossipTime, after bytes: Int64 = 0, roundTrip: Duration) {
        self.init(roundTrip: roundTrip)
        restart(at: start, after: bytes)
    }

    /// Begins a sample of a whole transfer, whose progress is reported with `observe`.
    package init(from source: SourceEstimate) {
        self.init(roundTrip: source.roundTrip ?? .zero)
        // A neighbor's link is seldom the limit, and either machine may be busy for a moment.
        if source.kind == .neighbor { leastSpan = .seconds(1) }
    }

    private init(roundTrip: Duration) {
        self.roundTrip = roundTrip
        leastSpan = max(.milliseconds(200), roundTrip * 3)
    }

    // MARK: arrivals

    package mutating func add(_ count: Int64, now: GossipTime) {
        let point = Point(at: now, bytes: bytes + count)
        if let pointStart, now - pointStart < Self.resolution {
            points.removeLast()
        } else {
            pointStart = now
        }
        points.append(point)
        points.removeFirst(window(of: points.dropLast()).startIndex)
    }

    /// Records the progress of a transfer that is polled. The sample starts again after this node has paused.
    /// - Parameters:
    ///   - total: the bytes that the transfer has.
    ///   - isWriting: whether this node's store is busy with received bytes. A slow disk or an eviction says nothing
    ///     about the source, and would delay any other source as well.
    package mutating func observe(_ total: Int64, isWriting: Bool = false, now: GossipTime) {
        writingSince = isWriting ? writingSince ?? now : nil
        defer { observed = Point(at: now, bytes: total) }
        guard let previous = observed else { return }
        let waitsForStore = writingSince.map { now - $0 > Self.longestPause } ?? false
        if waitsForStore || now - previous.at > Self.longestPause { points = [] }
        guard total > previous.bytes else { return }
        if points.isEmpty {
            guard total >= Self.smallestStep else { return }
            restart(at: now, after: total - previous.bytes)
            earlier = previous.bytes
        } else if total - earlier - bytes >= Self.smallestStep {
            add(total - earlier - bytes, now: now)
        }
    }

    private mutating func restart(at time: GossipTime, after bytes: Int64) {
        points = [Point(at: time, bytes: bytes)]
        start = time
        pointStart = nil
    }

    // MARK: rates

    package var bytes: Int64 { points.last?.bytes ?? 0 }
    /// The time of the last arrival.
    package var end: GossipTime { points.last?.at ?? start }
    /// Whether the sample has lasted long enough to show more than a burst.
    package var isLong: Bool { end - start >= leastSpan }

    /// The rate that the link has at least, however short the sample is; nil if no time has passed.
    ///
    /// Over a long round trip, a transfer may end soon after slow start, so its best half second counts.
    package var leastRate: Double? {
        let window = window(of: points[...])
        var best = Self.average(of: window)
        guard roundTrip * 10 > Self.longestWindow || isInSlowStart(window) else { return best }
        let span = max(.milliseconds(500), roundTrip * 3 / 2)
        var first = window.startIndex
        for last in window {
            while first + 1 < window.endIndex, last.at - window[first + 1].at >= span { first += 1 }
            if last.at - window[first].at >= span { best = max(best ?? 0, window[first].rate(to: last)) }
        }
        return best
    }

    /// Whether the link may be faster than the sample.
    package var isInSlowStart: Bool { isInSlowStart(window(of: points[...])) }

    /// The rate, once the sample is long and past slow start. A single pause proves nothing, so it takes three arrivals.
    package var rate: Double? {
        // A peer answers the first requests, for 64 KiB, together. If the rest is late, the link has lost packets.
        if let observed, !points.isEmpty, observed.bytes < 64 << 10, observed.at - start >= leastSpan {
            let late = observed.bytes - earlier - points[0].bytes
            return Double(late + FetchPeer.smallPart) / (observed.at - start).inSeconds
        }
        return points.count >= 3 && isLong && !isInSlowStart ? Self.average(of: window(of: points[...])) : nil
    }

    /// The rate, if it is neither rising nor falling, for a decision that cannot be taken back.
    ///
    /// A node that has paused finds the bytes of that time in its socket. The newest point is therefore left out,
    /// because only a part of them may have been read.
    package var steadyRate: Double? {
        let window = window(of: points.dropLast())
        guard let last = window.last, last.at - start >= leastSpan, !isInSlowStart(window),
            let (first, second) = Self.halves(of: window), first < second * Self.tolerance
        else { return nil }
        return Self.average(of: window)
    }

    /// Slow start doubles the rate with each round trip. It may be the limit while the rate still rises, and while the
    /// bytes have taken no more round trips than their doublings need.
    private func isInSlowStart(_ window: ArraySlice<Point>) -> Bool {
        guard let first = window.first, let last = window.last else { return true }
        let doublings = log2(max(1, Double(last.bytes) / Double(max(first.bytes, Self.initialWindow))))
        if (last.at - first.at).inSeconds < roundTrip.inSeconds * (1 + doublings) { return true }
        return Self.halves(of: window).map { $0.second >= $0.first * Self.tolerance } ?? false
    }

    /// Returns the points that count, which are at least three if there are so many.
    private func window(of points: ArraySlice<Point>) -> ArraySlice<Point> {
        guard let last = points.last else { return points }
        let length = min(max(Self.longestWindow, leastSpan * 2), (last.at - start) * 2 / 3)
        var window = points
        while window.count > 3, last.at - window[window.startIndex + 1].at >= length { window.removeFirst() }
        return window
    }

    private static func average(of window: ArraySlice<Point>) -> Double? {
        guard let first = window.first, let last = window.last, last.at > first.at else { return nil }
        return first.rate(to: last)
    }

    /// Returns the rates before and after the point that is nearest to the middle.
    private static func halves(of window: ArraySlice<Point>) -> (first: Double, second: Double)? {
        guard let first = window.first, let last = window.last else { return nil }
        let time = first.at.nanoseconds / 2 + last.at.nanoseconds / 2
        func distance(_ point: Point) -> UInt64 {
            max(point.at.nanoseconds, time) - min(point.at.nanoseconds, time)
        }
        return window.dropFirst().dropLast().min { distance($0) < distance($1) }
            .map { (first.rate(to: $0), $0.rate(to: last)) }
    }
}
