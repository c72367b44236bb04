/// Whether a server accepts connections, and since when it has not. It is a pure value: callers pass in the time.
///
/// Unlike `Responsiveness`, it does not depend on responses, so a slow server never counts as failing.
package struct Connectivity: Sendable {
    package typealias Instant = ContinuousClock.Instant

    /// A failure that takes this long is too slow for every request to repeat.
    private static let slowFailure = Duration.milliseconds(250)
    /// An attempt that is canceled sooner proves nothing.
    private static let conclusiveWait = Duration.milliseconds(2500)
    /// How long a silence is assumed to last after the last attempt that has shown it.
    private static let silenceLifetime = Duration.seconds(10)
    /// The shortest time between two checks that are made for requests to other servers.
    private static let checkInterval = Duration.seconds(5)

    /// The start of the first attempt that has failed since the last connection.
    package private(set) var failingSince: Instant?
    /// The cause of the last failure since the last connection.
    package private(set) var failure: UpstreamFailure?
    private var lastConnection: Instant?
    private var lastAttempt: Instant?
    /// The starts of the attempts that have begun since the last connection, and have not ended.
    private var pending: [Instant] = []
    /// From the first attempt that has failed slowly to the end of the last one.
    private var silence: ClosedRange<Instant>?

    package init() {}

    package mutating func begin(at start: Instant) {
        lastAttempt = max(lastAttempt ?? start, start)
        if !hasConnected(since: start) { pending.append(start) }
    }

    package mutating func connected(now: Instant) {
        self = Connectivity()
        lastConnection = now
        lastAttempt = now
    }

    /// Records that an attempt has ended without a connection.
    /// - Parameter duration: how long it has really run, because a check is dated back to the request that has caused it.
    package mutating func failed(
        _ cause: UpstreamFailure, since start: Instant, after duration: Duration, now: Instant
    ) {
        guard let index = pending.firstIndex(of: start) else { return }
        pending.remove(at: index)
        guard cause.isNobodyThere || cause == .cancelled && duration >= Self.conclusiveWait else { return }
        failingSince = min(failingSince ?? start, start)
        if cause != .cancelled { failure = cause }
        if duration >= Self.slowFailure { silence = min(silenceStart(now: now) ?? start, start)...now }
    }

    package func hasConnected(since start: Instant) -> Bool { lastConnection.map { $0 >= start } ?? false }

    /// Returns since when attempts have been pending or have failed slowly, or nil if none has.
    package func silentSince(now: Instant) -> Instant? {
        (pending + [silenceStart(now: now)].compactMap(\.self)).min()
    }

    /// Returns whether to probe the server for a request to another one.
    package mutating func admitCheck(now: Instant) -> Bool {
        if let lastAttempt, now - lastAttempt < Self.checkInterval { return false }
        lastAttempt = now
        return true
    }

    private func silenceStart(now: Instant) -> Instant? {
        silence.flatMap { now - $0.upperBound < Self.silenceLifetime ? $0.lowerBound : nil }
    }
}
