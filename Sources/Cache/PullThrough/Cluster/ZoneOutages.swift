import Support
import Synchronization

/// Passes the news that an upstream has fallen silent between a node and its neighbors, which usually share its link.
package final class ZoneOutages: Sendable {
    /// How long a neighbor's notice takes to have an effect. A node whose own link works refutes it in that time.
    package static let noticeDelay = Duration.milliseconds(250)
    /// The shortest time between two notices about one upstream.
    private static let noticeInterval = Duration.seconds(2)

    private let observers = Mutex<[String: @Sendable (_ upstream: String) -> Void]>([:])
    private let announced = Mutex(ExpiringCache<String, Void>(limit: 256))
    private let clock: any MonotonicClock

    init(clock: any MonotonicClock) { self.clock = clock }

    /// Calls `observer` for each notice of a trusted neighbor. It replaces an earlier observer of the same protocol.
    package func observe(
        for protocolName: String, _ observer: @escaping @Sendable (_ upstream: String) -> Void
    ) {
        observers.withLock { $0[protocolName] = observer }
    }

    func received(about upstream: String) {
        for observer in observers.withLock({ Array($0.values) }) { observer(upstream) }
    }

    /// - Parameter upstream: the name of a registry or module proxy.
    package func announce(_ upstream: String, to peers: (any PeerClient)?) {
        guard let peers else { return }
        let isDue = announced.withLock { announced in
            guard announced.value(for: upstream, now: clock.now) == nil else { return false }
            announced.set((), for: upstream, until: clock.now + Self.noticeInterval)
            return true
        }
        if isDue { Task { await peers.announceSilence(of: upstream) } }
    }
}
