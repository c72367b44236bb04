import FleetModel

/// Finds the cheapest long poll that the proxies and NAT routers on the way to a parent let through.
package struct PollTuner: Sendable {
    package enum Failure: Sendable, Equatable {
        /// The connection was closed, or a proxy gave up, after this time and before the first heartbeat.
        case closed(after: Duration)
        /// The same after a heartbeat, as behind a proxy that limits the time for a whole response.
        case expired(after: Duration)
        /// A heartbeat did not arrive.
        case silent
    }

    /// How long after it is due a heartbeat counts as missing.
    package static let grace = Duration.seconds(8)
    /// Many load balancers close a request after 60 seconds of silence.
    private static let usualSilence = Duration.seconds(55)
    private static let meteredSilence = Duration.seconds(275)
    /// A heartbeat costs nothing on the site's own network, and a missing one starts the failover.
    private static let localSilence = Duration.seconds(5)
    /// How long a limit applies before the cheapest poll is tried again.
    private static let memory = Duration.seconds(86_400)

    private var silenceLimit: Duration?
    private var durationLimit: Duration?
    /// Whether a proxy holds a response back until its end.
    private var isBuffered = false
    private var learned: ContinuousClock.Instant?
    /// One failure proves nothing, because the parent may have restarted or the link may have failed.
    private var lastFailure: (kind: Failure, timing: PollRequest.Timing)?

    package init() {}

    /// The longest poll. The parent shows a node as offline after four intervals, which leaves time to reconnect.
    package static func longestPoll(interval: Duration) -> Duration { interval * 11 / 3 }

    /// - Parameter isLocal: whether the parent is one of the site's own nodes.
    package mutating func timing(
        lasting duration: Duration, isMetered: Bool, isLocal: Bool = false, at now: ContinuousClock.Instant
    ) -> PollRequest.Timing {
        if isLocal { return PollRequest.Timing(lasting: duration, silence: Self.localSilence) }
        if let learned, now - learned > Self.memory { self = PollTuner() }
        let usual = isMetered ? Self.meteredSilence : Self.usualSilence
        let silence = min(usual, silenceLimit ?? usual)
        let limit = isBuffered ? silence : durationLimit ?? duration
        return PollRequest.Timing(lasting: min(duration, limit), silence: silence)
    }

    /// Records a poll that lasted for its whole duration.
    package mutating func completed(_ timing: PollRequest.Timing) {
        if let failed = lastFailure?.timing, timing.duration >= failed.duration { lastFailure = nil }
    }

    package mutating func failed(
        _ timing: PollRequest.Timing, _ kind: Failure, at now: ContinuousClock.Instant
    ) {
        switch (lastFailure?.kind, kind) {
        case (_, .closed(let time)) where time < .seconds(2): return
        case (.closed(let first)?, .closed(let second)) where min(first, second) > max(first, second) * 0.8:
            silenceLimit = min(first, second) * 0.9
        case (.expired(let first)?, .expired(let second)) where min(first, second) > max(first, second) * 0.95:
            durationLimit = min(first, second) * 0.9
        case (.silent?, .silent) where timing.heartbeat > Self.usualSilence:
            silenceLimit = max(timing.heartbeat / 2, Self.usualSilence)
        case (.silent?, .silent) where timing.count > 1: isBuffered = true
        case (.silent?, .silent): silenceLimit = max(timing.heartbeat / 2, .seconds(20))
        default:
            lastFailure = (kind, timing)
            return
        }
        lastFailure = nil
        learned = now
    }
}
