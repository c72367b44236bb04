import Support
import Synchronization

/// Remembers the requests for which clients have stopped waiting, so that later clients do not wait in vain.
final class UpstreamWaits: Sendable {
    private struct Entry {
        /// The names that timed out. With two of them, clients do not wait for the upstream at all.
        var names: Set<ReferenceName> = []
        var until: ContinuousClock.Instant?
        var generation = 0
    }

    private static let slowFor = Duration.seconds(30)

    private let clock: any MonotonicClock
    private let entries = Mutex<[String: Entry]>([:])

    init(clock: any MonotonicClock) { self.clock = clock }

    /// Returns whether a request for the name would probably time out.
    func isSlow(_ name: ReferenceName, at upstream: String) -> Bool {
        entries.withLock { entries in
            guard let entry = entries[upstream], let until = entry.until, until > clock.now else {
                return false
            }
            return entry.names.count > 1 || entry.names.contains(name)
        }
    }

    func timedOut(_ name: ReferenceName, at upstream: String) {
        entries.withLock { entries in
            var entry = entries[upstream] ?? Entry()
            if let until = entry.until, until <= clock.now { entry.names = [] }
            if entry.names.count < 2 { entry.names.insert(name) }
            entry.until = clock.now + Self.slowFor
            entries[upstream] = entry
        }
    }

    func answered(_ upstream: String) { entries.withLock { $0[upstream]?.names = [] } }

    /// Changes whenever the upstream falls silent. Requests of different generations are not shared, because one that
    /// was sent into an outage may stay pending long after its end.
    func generation(of upstream: String) -> Int { entries.withLock { $0[upstream]?.generation ?? 0 } }

    func fellSilent(_ upstream: String) {
        entries.withLock { $0[upstream, default: Entry()].generation += 1 }
    }
}
