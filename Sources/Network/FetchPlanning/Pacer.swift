/// Chooses between a delta and the plain layer (Sources/Cache/deltas.md).
///
/// The link's rate and the layer's size decide. Only a long transfer on a link of medium speed also depends on the
/// delta's progress. Its *lag* is how much later the layer would end than without deltas, if its rest were fetched plain
/// from now on. The lag grows while the client waits for the delta, and the pacer keeps it within the *allowance*.
/// Times are seconds since the client's request, and rates are bytes per second.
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

    /// Below 16 Mbit/s, even a saving that is uncertain is worth a wait.
    package static let slowRate = 2e6
    /// Below 30 Mbit/s, the delta runs alone. It rebuilds about as fast as such a link delivers, so it would seldom
    /// overtake plain bytes that have a head start.
    package static let deltaRate = 3.75e6
    /// Above 240 Mbit/s, a delta would only take CPU time from the transfer.
    package static let fastRate = 30e6

    /// Above 80 Mbit/s, plain bytes need enough CPU time for a delta to slow them down.
    private static let demandingRate = 10e6
    /// The seconds that a delta needs to begin and to overtake plain bytes. A shorter transfer gets no delta.
    private static let shortestRace = 2.5
    /// Between `slowRate` and `deltaRate`, the lag may reach the time of the plain layer plus this many seconds.
    private static let overdueMargin = 30.0

    private let size: Int64
    private let roundTrip: Double
    package private(set) var step = Step.measure
    private var offset: Int64
    /// The bytes that the link would have carried, for all layers, to bring this one to `offset`.
    private var carried = 0.0
    /// The link's rate. It does not fall while the delta competes for the CPU.
    private var linkRate = 0.0
    private var prefersDelta = false
    private var firstRebuilt: Progress?

    package init(range: Range<Int64>, roundTrip: Double) {
        offset = range.lowerBound
        size = range.upperBound
        self.roundTrip = roundTrip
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
        prefersDelta = linkRate < Self.deltaRate * (prefersDelta ? 1.5 : 1)
        step = choose(now)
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
        let plainTime = carried / linkRate + plainRest
        // The plain layer also needs a round trip to begin.
        let lag = now.time - roundTrip - carried / linkRate
        if prefersDelta {
            return linkRate >= Self.slowRate && lag > plainTime + Self.overdueMargin ? .plain : .delta
        }
        if step == .measure, linkRate > Self.fastRate || plainRest < Self.shortestRace { return .plain }
        let allowance = 0.5 + 0.1 * plainTime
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
