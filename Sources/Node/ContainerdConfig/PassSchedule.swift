/// Decides when the sidecar makes a pass, from regular snapshots of the files' metadata.
///
/// Distributions write their files in place, so replacing one that is half written would lose their settings. A pass
/// therefore waits until two snapshots in a row are equal.
package struct PassSchedule<Snapshot: Equatable> {
    private var previous: Snapshot?
    private var handled: Snapshot?
    private var lastPass: ContinuousClock.Instant
    private var lastQuiet: ContinuousClock.Instant

    package init(start: ContinuousClock.Instant) {
        lastPass = start
        lastQuiet = start
    }

    /// - Parameter retries: whether the last pass has left work to do.
    package mutating func isDue(_ snapshot: Snapshot, retries: Bool, at now: ContinuousClock.Instant) -> Bool
    {
        defer { previous = snapshot }
        // A file that changes all the time must not delay the others forever.
        guard snapshot == previous || now - lastQuiet >= .seconds(3) else { return false }
        lastQuiet = now
        // The regular pass finds what the snapshots do not cover, such as a missing import that appears.
        guard snapshot != handled || now - lastPass >= .seconds(retries ? 2 : 30) else { return false }
        handled = snapshot
        lastPass = now
        return true
    }
}
