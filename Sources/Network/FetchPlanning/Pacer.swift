/// Decides when the plain layer is fetched alongside its delta, or instead of it (docs/bandwidth.md).
///
/// The *lag* is how much later the layer would end than without deltas, if its rest were fetched plain from now on.
/// It grows while the client waits for the delta, and hardly at all while plain bytes arrive. The pacer keeps it within
/// the *allowance*. Times are seconds since the client's request, and rates are bytes per second.
package struct Pacer: Sendable {
    package enum Step: Equatable, Sendable {
        /// Fetch plain bytes until the link's rate is known.
        case measure
        case delta
        /// Use the delta and plain bytes, whichever is ahead.
        case both
        /// Abandon the delta.
        case plain
    }

    package struct Progress: Equatable, Sendable {
        package var time: Double
        /// The end of the bytes that the client can read.
        package var offset: Int64
        /// The end of the bytes that the delta has yielded.
        package var rebuilt: Int64
        /// The number of bytes of the delta that have arrived.
        package var deltaBytes: Int64
        /// The latest measurement of the link.
        package var linkRate: Double?
        /// The number of layers that share the link, including this one.
        package var layers: Int
        /// Whether the sender is still comparing bases that seldom help.
        package var isDoubtful: Bool

        package init(
            time: Double, offset: Int64, rebuilt: Int64 = 0, deltaBytes: Int64 = 0, linkRate: Double? = nil,
            layers: Int = 1, isDoubtful: Bool = false
        ) {
            self.time = time
            self.offset = offset
            self.rebuilt = rebuilt
            self.deltaBytes = deltaBytes
            self.linkRate = linkRate
            self.layers = layers
            self.isDoubtful = isDoubtful
        }
    }

    /// Below 16 Mbit/s, one busy core rebuilds faster than the link, so plain bytes would be wasted.
    package static let slowRate = 2e6
    /// With a parent in the cluster, a delta queues behind large parts of plain bytes, so it runs alone below 30 Mbit/s.
    package static let slowTunnelRate = 3.75e6
    /// Above 240 Mbit/s, a delta would only take CPU time from the transfer.
    package static let fastRate = 30e6

    /// Above 80 Mbit/s, plain bytes need enough CPU time for a delta to slow them down.
    private static let demandingRate = 10e6

    private let size: Int64
    private let roundTrip: Double
    private let slowRate: Double
    package private(set) var step = Step.measure
    private var offset: Int64
    /// The bytes that the link would have carried, for all layers, to bring this one to `offset`.
    private var carried = 0.0
    /// The link's rate. It does not fall while the delta competes for the CPU.
    private var linkRate = 0.0
    private var isSlow = false
    private var firstRebuilt: Progress?

    package init(range: Range<Int64>, roundTrip: Double, slowRate: Double = Pacer.slowRate) {
        self.slowRate = slowRate
        (offset, size, self.roundTrip) = (range.lowerBound, range.upperBound, roundTrip)
    }

    package mutating func next(_ now: Progress) -> Step {
        carried += Double(now.offset - offset) * Double(now.layers)
        offset = now.offset
        if firstRebuilt == nil, now.rebuilt > 0 { firstRebuilt = now }
        guard step != .plain, let rate = now.linkRate else { return step }
        // Without competition, a later measurement is longer and thus better.
        let competes = linkRate > Self.demandingRate && carried > 4e6
        linkRate = competes ? max(linkRate, rate) : rate
        // Near the threshold, opening and closing plain requests would waste the bytes in flight.
        isSlow = linkRate < slowRate + (isSlow ? Self.slowRate : 0)
        step = isSlow ? .delta : choose(now)
        if step == .delta, now.isDoubtful { step = .both }
        return step
    }

    /// Returns whether to ask for the delta after `next`. A doubtful one is not held up by the measurement of a link
    /// that is evidently not fast.
    package func wantsDelta(_ now: Progress) -> Bool {
        step != .measure || now.isDoubtful && now.time >= 0.1 && carried < Self.demandingRate * now.time
    }

    private func choose(_ now: Progress) -> Step {
        let plainRest = Double(size - offset) * Double(now.layers) / linkRate
        let allowance = 0.5 + 0.1 * (carried / linkRate + plainRest)
        // The plain layer also needs a round trip to begin.
        let lag = now.time - roundTrip - carried / linkRate
        if step == .measure, linkRate > Self.fastRate || plainRest < 0.5 { return .plain }
        if let deltaRest = deltaRest(now) {
            // The margins differ so that plain requests are not opened and closed in quick succession.
            let margin = step == .delta ? 1.1 : 1.3
            if deltaRest * margin < plainRest + max(0, allowance / 2 - lag) { return .delta }
            if step == .both, deltaRest > 2 * plainRest + allowance { return .plain }
        }
        // Abandoning the delta does not help against a lag that has another cause.
        let isCostly = linkRate > Self.demandingRate || Double(now.deltaBytes) / linkRate > 0.15 * allowance
        if step == .both, lag > 0.8 * allowance, isCostly { return .plain }
        // A new request needs a connection and TCP's slow start.
        let spare = 0.4 * allowance - lag - 5 * roundTrip
        return spare > (step == .delta ? 0 : 0.5) ? .delta : .both
    }

    /// The time that the delta still needs; nil until its rate is known.
    private func deltaRest(_ now: Progress) -> Double? {
        guard let first = firstRebuilt, now.time - first.time >= 0.25, now.rebuilt > first.rebuilt
        else { return nil }
        return Double(size - now.rebuilt) * (now.time - first.time) / Double(now.rebuilt - first.rebuilt)
    }
}
