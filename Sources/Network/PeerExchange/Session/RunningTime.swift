package import Gossip

/// Measures the time in which this process has run. A timer that fires much later than it was due shows that the
/// process was stopped or starved, and no peer is to blame for that time.
package struct RunningTime: Sendable {
    /// The longest delay of a timer. A pause goes unnoticed for as long as no timer is due.
    package static let checkInterval = Duration.milliseconds(500)
    /// The lateness of a timer from which it shows a pause.
    static let tolerance = Duration.milliseconds(250)

    private var paused = Duration.zero
    /// When the next timer is due, in elapsed time.
    private var due: GossipTime?

    package init() {}

    /// Converts the elapsed time to running time. Call it on each event, including that of a timer.
    package mutating func now(at elapsed: GossipTime) -> GossipTime {
        if let due, due <= elapsed {
            if elapsed - due > Self.tolerance { paused += elapsed - due }
            self.due = nil
        }
        return GossipTime() + (elapsed - GossipTime() - paused)
    }

    /// Asks for an event at a running time, or after `checkInterval` if that is sooner.
    /// - Parameter now: the latest result of `now(at:)`.
    /// - Returns: the elapsed time for which to start a timer, or nil if one is due by then.
    package mutating func schedule(_ deadline: GossipTime, now: GossipTime) -> GossipTime? {
        let wanted = now + min(deadline - now, Self.checkInterval) + paused
        if let due, due <= wanted { return nil }
        due = wanted
        return wanted
    }
}
