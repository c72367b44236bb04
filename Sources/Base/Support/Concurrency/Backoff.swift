/// Exponential backoff: a delay that doubles with each failure, up to a maximum.
///
/// It has no clock and no random source. The caller sleeps, and adds jitter if it needs any.
package struct Backoff: Hashable, Sendable {
    package let initial: Duration
    package let maximum: Duration
    /// The number of calls to `next()` since the last reset.
    package private(set) var failures = 0

    package init(initial: Duration, maximum: Duration) {
        self.initial = initial
        self.maximum = maximum
    }

    /// The delay that `next()` will return.
    package var current: Duration { delay(doublings: failures) }

    /// Returns `initial` doubled the given number of times, but at most `maximum`.
    package func delay(doublings: Int) -> Duration {
        var delay = initial
        // A `Duration` has 128 bits, so any positive delay reaches the maximum within that many doublings.
        for _ in 0..<min(max(0, doublings), 128) {
            guard delay < maximum else { break }
            delay *= 2
        }
        return min(delay, maximum)
    }

    /// Records a failure and returns the delay before the next attempt, starting with `initial`.
    @discardableResult
    package mutating func next() -> Duration {
        defer { failures += 1 }
        return current
    }

    package mutating func reset() { failures = 0 }
}
