import FetchPlanning
import Support

/// Decides how long a download waits for peers that have its body but are busy or slow to answer.
///
/// The time without progress counts as part of the holder's delivery, so the ranking leaves the holder once a server
/// would have been several times sooner. While no server works, the holders are asked again all the same.
struct BusyHolders: Sendable {
    typealias Instant = ContinuousClock.Instant

    /// The longest wait before a response has begun. containerd waits 30 seconds for one.
    static let responseTimeout = Duration.seconds(20)
    /// The bytes for which a body of unknown size is ranked.
    private static let usualSize: Int64 = 64 << 10
    /// A server's link is taken to be shared with at most this many neighbors.
    private static let neighborLimit = 7

    /// Whether any of the peers was busy at the last request.
    var isBusy = false
    /// Whether servers are asked although the holders are only busy.
    private(set) var areLeft = false
    /// The start of the current period without progress.
    private var since: Instant?
    private var backoff = Backoff(initial: .milliseconds(100), maximum: .seconds(2))

    mutating func skip(_ pause: Duration) { since = since.map { $0 + pause } }

    /// Returns the next, growing pause, or nil if no peer is busy or `timeout` has elapsed.
    mutating func nextPause(_ now: Instant, within timeout: Duration) -> Duration? {
        guard isBusy else { return nil }
        let begun = since ?? now
        since = begun
        return now - begun < timeout ? backoff.next() : nil
    }

    /// Returns whether the holders are left from now on.
    mutating func review(_ measured: Measurements, missing: Int64?, limit: Duration, now: Instant) -> Bool {
        guard !areLeft, let since else { return false }
        let count = min(max(1, missing ?? Self.usualSize), .max / measured.sharers) * measured.sharers
        var holder = measured.holder ?? SourceEstimate(.server("peers"), .neighbor)
        holder.rate = Double(count) / ((now - since) / .seconds(1) + holder.presumedSeconds(for: count))
        let nodes = Double(1 + min(measured.neighbors, Self.neighborLimit))
        let isOutpaced = measured.servers.contains { server in
            var shared = server
            shared.rate = Double(count) / server.presumedSeconds(for: count) / nodes
            return measured.ranking.outpaces(shared, holder, for: count)
        }
        areLeft = isOutpaced || now - since >= limit
        return areLeft
    }
}
