import Upstream

/// A source from which a body can be fetched.
public protocol BodySource: Sendable {
    /// The name of the source in logs and references.
    var name: String { get }
    /// The server, if it is an upstream that nodes of other zones may fetch the same body from.
    var sharedServer: SharedServer? { get }
    /// Requests the body from `offset`, up to `end` (exclusive) if given.
    /// - Parameter validator: if set, a range is returned only if the resource still has this strong
    ///   validator.
    func open(
        from offset: Int64, to end: Int64?, validator: String?
    ) async throws(UpstreamFailure) -> UpstreamResponse
    /// Is called if a body that came from this source alone did not have its digest.
    func sentBadData()
}

/// An upstream, and the transport through which this node reaches it.
public struct SharedServer: Sendable {
    let origin: UpstreamOrigin
    let transport: any UpstreamTransport

    /// Returns nil for a parent, which already fetches once for its children, and for a Git repository.
    package init?(_ upstream: Upstream, in pool: UpstreamPool) {
        guard !upstream.isParent, upstream.base.origin.scheme != .git else { return nil }
        (origin, transport) = (upstream.base.origin, pool.transport)
    }
}

extension BodySource {
    public var sharedServer: SharedServer? { nil }

    public func sentBadData() {}
}

/// A body source that is a module zip on an upstream.
package struct UpstreamSource: BodySource {
    let upstream: Upstream
    /// The percent-encoded path, relative to the upstream's base URL.
    let resource: String
    /// The maximum body size in bytes.
    package var limit: Int64
    let pool: UpstreamPool
    /// The origins that must not learn of this request.
    var keptFrom: Set<UpstreamOrigin>
    /// How long to wait for the response to begin; nil for the default upstream timeout.
    let responseTimeout: Duration?
    /// Whether this is the last source, which is retried after a transient error and waited for during
    /// backoff.
    let isLast: Bool
    /// The percent-encoded query.
    package var query: String?
    /// Makes the request a long poll with this timeout.
    package var longPoll: Duration?

    package init(
        upstream: Upstream, resource: String, limit: Int64, pool: UpstreamPool,
        keptFrom: Set<UpstreamOrigin> = [], responseTimeout: Duration? = nil, isLast: Bool = false
    ) {
        (self.upstream, self.resource, self.limit) = (upstream, resource, limit)
        (self.pool, self.keptFrom) = (pool, keptFrom)
        (self.responseTimeout, self.isLast) = (responseTimeout, isLast)
    }

    package var name: String { upstream.name }
    package var isParent: Bool { upstream.isParent }
    package var sharedServer: SharedServer? { SharedServer(upstream, in: pool) }

    package func open(
        from offset: Int64, to end: Int64?, validator: String?
    ) async throws(UpstreamFailure) -> UpstreamResponse {
        let url = upstream.base.appending(resource)
        var request = UpstreamRequest(
            UpstreamURL(origin: url.origin, path: url.path, query: query), limit: limit)
        request.keptFrom = keptFrom
        request.failsFast = offset == 0 && end == nil
        if offset > 0 || end != nil {
            request.span = .init(start: offset, end: end)
            request.ifRange = validator
        }
        request.timeout = longPoll ?? responseTimeout
        request.longPoll = longPoll
        request.restDeadline = isLast ? pool.restDeadline : nil
        guard isLast, offset == 0, longPoll == nil else { return try await pool.get(request, from: upstream) }
        return try await pool.withRetries { [request] () throws(UpstreamFailure) in
            try await pool.get(request, from: upstream)
        }
    }
}
