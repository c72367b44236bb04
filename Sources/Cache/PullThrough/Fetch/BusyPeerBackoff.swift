import Support

/// The backoff between requests to busy peers that have a body, used while no source serves the body.
struct BusyPeerBackoff: Sendable {
    /// Whether any of the peers was busy at the last request.
    var isBusy = false
    /// The start of the current period without progress.
    private var since: ContinuousClock.Instant?
    private var backoff = Backoff(initial: .milliseconds(100), maximum: .seconds(2))

    /// Returns the next, growing pause, or nil if no peer is busy or `timeout` has elapsed.
    mutating func next(_ now: ContinuousClock.Instant, within timeout: Duration) -> Duration? {
        guard isBusy else { return nil }
        let begun = since ?? now
        since = begun
        guard now - begun < timeout else { return nil }
        return backoff.next()
    }
}
