package import Gossip

/// Measures the rate at which one source delivers, over all of its concurrent transfers.
///
/// Only the time during which a request is outstanding counts, and only samples that are large enough to show the
/// link instead of the round trip.
package struct RateEstimate: Sendable {
    /// What the time of a member's reply says about its link.
    package enum Evidence: Sendable {
        /// The member had the bytes at hand.
        case stored
        /// The member may have had to prepare the first of a series of replies.
        case prepared
        /// The member may have had to fetch any reply first, so the link is at least as fast.
        case relayed
    }

    /// The bytes of a stretch of time without a pause.
    private struct Sample {
        let start: GossipTime
        var end: GossipTime
        var bytes: Int64 = 0
        /// The round trip, if the sample begins with a request on an idle link.
        var idleTrip = Duration.zero
        var isLowerBound = false

        var rate: Double { Double(bytes) / ((end - start) / .seconds(1)) }

        /// Whether the link may be faster, also because TCP's slow start explains the time.
        var mayUnderstate: Bool {
            isLowerBound || end - start < idleTrip * (Int64.bitWidth - (bytes >> 13).leadingZeroBitCount)
        }
    }

    /// How long a measurement is used. After that, a source that was slow is tried again.
    package static let lifetime = Duration.seconds(600)
    /// A sample of this many bytes counts however short it is. It exceeds the usual burst of a traffic shaper.
    private static let largeSample: Int64 = 128 << 10
    /// A sample of this many bytes counts if it has lasted for `longSample` and four round trips.
    private static let smallSample: Int64 = 32 << 10
    private static let longSample = Duration.milliseconds(250)
    /// The time of a smaller reply is that of the round trip and of the member's work.
    package static let smallestReply = 8 << 10
    /// A request that follows a reply within this time continues its sample.
    private static let longestPause = Duration.milliseconds(20)

    private var last: (rate: Double, at: GossipTime)?
    private var sample: Sample?
    /// The number of outstanding requests to a server.
    package private(set) var requests = 0

    package init() {}

    /// Returns the bytes per second and the age of the measurement, or nil if there is no recent one.
    package func measurement(now: GossipTime) -> (rate: Double, age: Duration)? {
        var estimate = self
        estimate.closeSample()
        return estimate.last.flatMap { now - $0.at < Self.lifetime ? ($0.rate, now - $0.at) : nil }
    }

    // MARK: servers

    /// Records the start of a request whose response arrives as a stream.
    /// - Parameter delay: the time before any of its bytes can arrive.
    package mutating func begin(delay: Duration = .zero, now: GossipTime) {
        if requests == 0 { sample = Sample(start: now + delay, end: now) }
        requests += 1
    }

    package mutating func received(_ count: Int64, now: GossipTime) { add(count, roundTrip: .zero, now: now) }

    package mutating func end(now: GossipTime) {
        requests = max(0, requests - 1)
        if requests == 0 { closeSample() }
    }

    // MARK: members

    /// Records a reply that has arrived in one message.
    package mutating func replied(
        _ count: Int, _ evidence: Evidence, asked: GossipTime, roundTrip: Duration, now: GossipTime
    ) {
        guard count >= Self.smallestReply else { return }
        if sample.map({ asked - $0.end > Self.longestPause }) ?? true {
            closeSample()
            guard evidence == .stored else {
                sample = Sample(start: now, end: now)
                return
            }
            sample = Sample(start: asked + min(roundTrip, (now - asked) / 2), end: now, idleTrip: roundTrip)
        }
        if evidence == .relayed { sample?.isLowerBound = true }
        add(Int64(count), roundTrip: roundTrip, now: now)
    }

    // MARK: samples

    package mutating func forget() {
        (last, sample) = (nil, sample.map { Sample(start: $0.end, end: $0.end) })
    }

    /// Adds a sample. One that differs much from the estimate replaces it, because the link has changed.
    package mutating func record(_ rate: Double, now: GossipTime) {
        let known = known(now: now) ?? rate
        last = (rate > known * 2 || rate < known / 2 ? rate : (known + rate) / 2, now)
    }

    private func known(now: GossipTime) -> Double? {
        last.flatMap { now - $0.at < Self.lifetime ? $0.rate : nil }
    }

    private mutating func add(_ count: Int64, roundTrip: Duration, now: GossipTime) {
        sample?.bytes += count
        sample?.end = now
        guard let sample, sample.bytes >= Self.smallSample,
            now - sample.start >= max(Self.longSample, roundTrip * 4)
        else { return }
        record(sample)
        self.sample = Sample(start: now, end: now)
    }

    private mutating func closeSample() {
        guard let sample = sample.take(), sample.bytes >= Self.largeSample, sample.end > sample.start else {
            return
        }
        record(sample)
    }

    private mutating func record(_ sample: Sample) {
        if sample.mayUnderstate, let known = known(now: sample.end), known > sample.rate { return }
        record(sample.rate, now: sample.end)
    }
}
