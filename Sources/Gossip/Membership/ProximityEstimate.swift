/// A member's recent failures, and its round-trip time as an exponentially weighted moving average, like TCP's
/// estimator (RFC 6298, section 2).
package struct ProximityEstimate: Sendable {
    package private(set) var roundTrip: Duration?
    private var failures = 0
    package private(set) var demotedUntil = GossipTime()

    package init() {}

    package mutating func sample(_ roundTrip: Duration) {
        self.roundTrip = self.roundTrip.map { ($0 * 7 + roundTrip) / 8 } ?? roundTrip
    }

    package mutating func note(_ observation: PeerObservation, now: GossipTime) {
        switch observation {
        case .roundTrip(let span): sample(span)
        case .delivered: failures = 0
        case .failed: failed(now: now)
        case .sentBadData: failed(now: now, isBadData: true)
        }
    }

    /// Demotes the member to the last choice after a data path failure, for 2 s at first and up to a minute,
    /// or for ten minutes after bad data.
    package mutating func failed(now: GossipTime, isBadData: Bool = false) {
        failures = min(failures + 1, 6)
        let seconds = isBadData ? 600 : min(60, 1 << failures)
        demotedUntil = max(demotedUntil, now + .seconds(seconds))
    }

    package func isDemoted(now: GossipTime) -> Bool { demotedUntil > now }
}
