import Support

/// A pause that repeated requests extend, but only up to a limit, so that the paused work cannot starve.
///
/// Times are in nanoseconds of the caller's clock.
struct Postponement: Sendable {
    private static let limit = Duration.seconds(120)

    private var (start, requestedEnd) = (UInt64(0), UInt64(0))

    var end: UInt64 { min(requestedEnd, start + Self.limit.nanoseconds) }

    mutating func extend(by duration: Duration, now: UInt64) {
        if now > requestedEnd { start = now }
        requestedEnd = max(requestedEnd, now + duration.nanoseconds)
    }
}
