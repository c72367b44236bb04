import ChunkStore
import Support
import Synchronization

/// What the endpoints know about names, and the store's events do not tell the zone's copying.
package final class CopyHints: Sendable {
    package typealias RemovalHandler = @Sendable ([ReferenceName]) -> Void

    private struct State {
        var handler: RemovalHandler?
        var requested = ExpiringCache<Int, Void>(limit: 16_384)
    }

    private let clock: any MonotonicClock
    private let state = Mutex(State())

    init(clock: any MonotonicClock) { self.clock = clock }

    /// Sets or removes the handler, which must not block. Without one, nothing is recorded.
    package func observe(_ handler: RemovalHandler?) {
        state.withLock { $0.handler = handler }
    }

    /// Reports a removal by an operator or an upstream, which must not be undone by another copy.
    package func noteRemoval(of names: [ReferenceName]) { state.withLock { $0.handler }?(names) }

    /// Records a client's request that missed the cache. The store counts only the hits.
    package func noteRequest(of name: ReferenceName) {
        guard StoreUse.isRecorded else { return }
        state.withLock { state in
            guard state.handler != nil else { return }
            state.requested.set((), for: name.hashValue, until: clock.now + .seconds(86_400))
        }
    }

    package func wasRequested(_ name: ReferenceName) -> Bool {
        state.withLock { $0.requested.value(for: name.hashValue, now: clock.now) != nil }
    }
}
