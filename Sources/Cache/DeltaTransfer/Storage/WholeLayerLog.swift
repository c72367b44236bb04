import ChunkStore
import PullThrough
import Support
import Synchronization

/// Remembers why layers were fetched whole, until a rollout asks.
final class WholeLayerLog: Sendable {
    struct Entry: Sendable {
        let layer: TargetLayer
        /// Nil if the transfer was decided without a search for bases.
        var hasBase: Bool?
        var reason: WholeLayerReason?
    }

    private static let lifetime = Duration.seconds(30 * 86400)

    private let clock: any MonotonicClock
    private let entries = Mutex(ExpiringCache<ReferenceName, Entry>(limit: 1024))

    init(clock: any MonotonicClock) { self.clock = clock }

    /// Replaces what is known about an earlier transfer of the layer.
    func begin(_ layer: TargetLayer, hasBase: Bool?) {
        // The list of siblings can be long.
        let entry = Entry(layer: TargetLayer(name: layer.name, size: layer.size), hasBase: hasBase)
        entries.withLock { $0.set(entry, for: layer.name.reference, until: clock.now + Self.lifetime) }
    }

    func record(_ reason: WholeLayerReason, for layer: LayerName) {
        entries.withLock { entries in
            guard var entry = entries.value(for: layer.reference, now: clock.now) else { return }
            entry.reason = reason
            entries.set(entry, for: layer.reference, until: clock.now + Self.lifetime)
        }
    }

    /// Removes and returns the entry of a layer that was fetched whole.
    func take(_ name: ReferenceName) -> Entry? {
        entries.withLock { entries in
            guard let entry = entries.value(for: name, now: clock.now), entry.reason != nil else {
                return nil
            }
            entries.remove(name)
            return entry
        }
    }
}
