import ChunkStore
import Support

extension FetchCoordinator {
    /// The tolerated backward clock adjustment, in seconds.
    private static let slack = 300.0
    /// The age assigned to a timestamp further in the future, which must have come from a wrong clock.
    private static let ofWrongClock = Duration.seconds(365 * 86_400)

    /// Returns whether a mutable name may be served without asking the upstream.
    package func isFresh(_ reference: Reference, for lifetime: Duration) -> Bool {
        age(of: reference) < lifetime && !reference.needsRevalidation
    }

    /// Returns the time since the reference was last validated.
    public func age(of reference: Reference) -> Duration {
        let seconds = clock.now.timeIntervalSince(reference.checked)
        return seconds < -Self.slack ? Self.ofWrongClock : .seconds(max(0, seconds))
    }
}
