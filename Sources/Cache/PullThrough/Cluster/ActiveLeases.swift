import Synchronization

/// The leases on the small objects that one query fetches from outside the zone. They are held until the
/// objects are in the store, where the peers that wait for this node can find them.
package final class ActiveLeases: Sendable {
    /// The leases of the current query.
    @TaskLocal static var current: ActiveLeases?

    private let leases = Mutex<[any PeerLease]>([])

    var isEmpty: Bool { leases.withLock(\.isEmpty) }

    func hold(_ lease: any PeerLease) { leases.withLock { $0.append(lease) } }

    /// Runs `work`, which fetches and stores something, with its own set of leases, and releases them
    /// afterwards.
    package static func during<Value: Sendable>(_ work: () async -> Value) async -> Value {
        let held = ActiveLeases()
        let value = await $current.withValue(held, operation: work)
        // Tasks started by `work` may retain the list for longer, so empty it. The leases are released
        // outside the lock.
        let leases = held.leases.withLock { exchange(&$0, with: []) }
        withExtendedLifetime(leases) {}
        return value
    }
}
