import Gossip
import Support

/// The clock of one node. While the node's process is paused, the time moves on and its timers wait.
///
/// Everything that reaches a node waits for this clock, so a paused node does nothing.
struct NodeClock: MonotonicClock {
    typealias Instant = ContinuousClock.Instant
    typealias Duration = Swift.Duration

    let time: VirtualTime
    /// In seconds, in the order of their start.
    let pauses: [Range<Double>]

    var now: Instant { time.origin + .milliseconds(time.milliseconds) }
    var minimumResolution: Duration { .milliseconds(1) }

    /// The time for which the process has run, by which sessions measure their timeouts.
    var runningTime: GossipTime {
        let now = time.seconds
        var paused = 0.0
        var counted = 0.0
        for pause in pauses {
            let end = min(now, pause.upperBound)
            paused += max(0, end - max(counted, pause.lowerBound))
            counted = max(counted, end)
        }
        return GossipTime() + .milliseconds(Int(((now - paused) * 1000).rounded()))
    }

    func sleep(until deadline: Instant, tolerance: Duration?) async throws {
        let (seconds, attoseconds) = (deadline - time.origin).components
        let millisecond: Int64 = 1_000_000_000_000_000
        let due = min(seconds, 1 << 32) * 1000 + (attoseconds + millisecond - 1) / millisecond
        try await sleep(untilSecond: Double(due) / 1000)
    }

    func sleep(untilSecond second: Double) async throws {
        var due = max(second, time.seconds)
        for pause in pauses where pause.contains(due) { due = pause.upperBound }
        try await time.sleep(until: due)
    }

    func sleep(seconds: Double) async throws { try await sleep(untilSecond: time.seconds + seconds) }
}
