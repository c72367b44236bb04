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

    /// How long a measurement is used. After that, a source that was slow is tried again.
    package static let lifetime = Duration.seconds(600)
    /// A sample of this many bytes counts however short it is. It exceeds the usual burst of a traffic shaper.
    private static let largeSample: Int64 = 128 << 10
    /// A sample of this many bytes counts if it is long.
    private static let smallSample: Int64 = 32 << 10
    /// A steady rate needs this many bytes, because the round trip to a server may be unknown.
    private static let steadySample: Int64 = 256 << 10
    /// The time of a smaller reply is that of the round trip and of the member's work.
    package static let smallestReply = 8 << 10
    /// A request that follows a reply within this time continues its sample.
    private static let longestPause = Duration.milliseconds(20)

    private var last: (rate: Double, at: GossipTime)?
    private var sample: RateSample?
    /// Whether the source may have waited for bytes of the sample.
    private var isRelayed = false
    /// The number of outstanding requests to a server.
    private var requests = 0
    /// The latest `RateSample.steadyRate` of a stream, and its time.
    package private(set) var steady: (rate: Double, at: GossipTime)?

    package init() {}

    /// Returns the bytes per second and the age of the measurement, or nil if there is no recent one.
    package func measurement(now: GossipTime) -> (rate: Double, age: Duration)? {
        var estimate = self
        estimate.closeSample()
        return estimate.last.flatMap { now - $0.at < Self.lifetime ? ($0.rate, now - $0.at) : nil }
    }

    // MARK: servers

    /// Records the start of a request whose response arrives as a stream.
    package mutating func begin(roundTrip: Duration = .zero, now: GossipTime) {
        if requests == 0 { sample = RateSample(start: now, roundTrip: roundTrip) }
        requests += 1
    }

    /// Records bytes of a response. They count only while a request keeps the link in use.
    package mutating func received(_ count: Int64, now: GossipTime) {
        add(count, now: now)
        guard let sample, sample.bytes >= Self.steadySample, let rate = sample.steadyRate else { return }
        steady = (rate, now)
    }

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
            let start = evidence == .stored ? asked + min(roundTrip, (now - asked) / 2) : now
            sample = RateSample(start: start, roundTrip: roundTrip)
            guard evidence == .stored else { return }
        }
        if evidence == .relayed { isRelayed = true }
        add(Int64(count), now: now)
    }

    // MARK: samples

    package mutating func forget() {
        last = nil
        steady = nil
        sample = sample.map { RateSample(start: $0.end, roundTrip: .zero) }
    }

    /// Adds a sample. One that differs much from the estimate replaces it, because the link has changed.
    package mutating func record(_ rate: Double, now: GossipTime) {
        let known = known(now: now) ?? rate
        last = (rate > known * 2 || rate < known / 2 ? rate : (known + rate) / 2, now)
    }

    private func known(now: GossipTime) -> Double? {
        last.flatMap { now - $0.at < Self.lifetime ? $0.rate : nil }
    }

    private mutating func add(_ count: Int64, now: GossipTime) {
        sample?.add(count, now: now)
        guard let sample, !isRelayed, sample.bytes >= Self.smallSample, sample.isLong, !sample.isInSlowStart,
            let rate = sample.leastRate
        else { return }
        last = (rate, now)
    }

    private mutating func closeSample() {
        defer { isRelayed = false }
        guard let sample = sample.take(), let rate = sample.leastRate,
            sample.bytes >= (sample.isLong ? Self.smallSample : Self.largeSample)
        else { return }
        if isRelayed || sample.isInSlowStart, let known = known(now: sample.end), known > rate { return }
        if sample.isLong { last = (rate, sample.end) } else { record(rate, now: sample.end) }
    }
}
