import Support
import Synchronization

/// Keeps the files that no client has requested yet from using up an upstream's rate limit.
final class ReadAheadLimit: Sendable {
    /// The most downloads at once. Each needs a connection, whose TLS handshake costs as much as many files.
    static let concurrency = 8
    private static let suspension = Duration.seconds(120)

    /// Shared by the node's own read-ahead and that of its children.
    let downloads = AsyncSemaphore(concurrency)
    private let suspendedUntil = Mutex<ContinuousClock.Instant?>(nil)

    /// Returns whether an upstream has recently answered any request with 429.
    func isSuspended(now: ContinuousClock.Instant) -> Bool {
        suspendedUntil.withLock { $0.map { now < $0 } ?? false }
    }

    func suspend(now: ContinuousClock.Instant) { suspendedUntil.withLock { $0 = now + Self.suspension } }
}
