/// Decides whether one item waits through the pause of a registry's rate limit.
struct RateLimitWait {
    /// A registry that refuses for longer has an exhausted quota, rather than a limit for each second.
    private static let longestPause = 10
    /// An item can lose its turn to those that are fetched beside it many times.
    private var secondsLeft = 60

    /// Returns the time to wait before the next attempt, or nil if the failure is final.
    mutating func pause(after failure: ContentFailure) -> Duration? {
        guard let seconds = failure.pauseSeconds, (1...Self.longestPause).contains(seconds),
            seconds <= secondsLeft
        else { return nil }
        secondsLeft -= seconds
        return .seconds(seconds)
    }
}
