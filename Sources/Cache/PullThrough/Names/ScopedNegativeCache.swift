import Support
import Upstream

/// Caches recent "not found" responses separately for each upstream identity, because a resource that is
/// hidden from anonymous requests may be visible with credentials.
package struct ScopedNegativeCache: Sendable {
    private let anybody: NegativeCache
    private let node: NegativeCache
    private let clock: any MonotonicClock

    package init(lifetime: Duration, limit: Int, clock: any MonotonicClock) {
        self.clock = clock
        anybody = NegativeCache(lifetime: lifetime, limit: limit)
        node = NegativeCache(lifetime: lifetime, limit: limit)
    }

    private func cache(_ requester: UpstreamIdentity) -> NegativeCache? {
        switch requester {
        case .anonymous: anybody
        case .node: node
        case .client: nil
        }
    }

    /// - Throws: upstream's "not found" response, if one is cached.
    package func check(_ name: ReferenceName, as requester: UpstreamIdentity) throws(FetchFailure) {
        if let refusal = cache(requester)?.refusal(for: name, now: clock.now) {
            throw .upstream(.refused(refusal))
        }
    }

    /// Returns whether a "not found" response is cached for any identity.
    package func contains(_ name: ReferenceName) -> Bool {
        let now = clock.now
        return anybody.refusal(for: name, now: now) != nil || node.refusal(for: name, now: now) != nil
    }

    /// - Parameter duration: the entry's lifetime, if it is shorter than the default.
    package func remember(
        _ refusal: UpstreamErrorResponse, of name: ReferenceName, as requester: UpstreamIdentity,
        duration: Duration? = nil
    ) {
        cache(requester)?.remember(refusal, for: name, duration: duration, now: clock.now)
    }

    package func forget(_ name: ReferenceName) {
        anybody.forget(name)
        node.forget(name)
    }
}
