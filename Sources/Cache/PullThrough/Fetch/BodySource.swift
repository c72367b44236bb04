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
    /// Requests a gap between the bytes that a download has. A source may continue beyond its end if that
    /// costs little, as with a delta.
    func open(gap: Range<Int64>) async throws(UpstreamFailure) -> UpstreamResponse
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

    public func open(gap: Range<Int64>) async throws(UpstreamFailure) -> UpstreamResponse {
        try await open(from: gap.lowerBound, to: gap.upperBound, validator: nil)
    }

    /// Resumes the body at `offset`. The response starts either at `offset` or at the beginning.
    /// - Throws: `.unusable` also if the source's body ends at or before `offset`, as with a captive portal
    ///   page. With a validator, such a response is valid and means that the resource has changed.
    func rest(
        from offset: Int64, to end: Int64?, validator: String?, isGap: Bool = false
    ) async throws(UpstreamFailure) -> UpstreamResponse {
        let answer = try await partOrWhole(from: offset, to: end, validator: validator, isGap: isGap)
        let metadata = answer.metadata
        var rejectionReason: String?
        if ![0, offset].contains(metadata.offset) {
            rejectionReason = "the response starts at byte \(metadata.offset)"
        }
        if offset > 0, validator == nil, let total = metadata.total, total <= offset {
            rejectionReason = "the total size is \(total)"
        }
        guard let rejectionReason else { return answer }
        answer.body.cancel()
        throw .unusable(upstream: name, reason: "requested offset \(offset), but \(rejectionReason)")
    }

    /// Some servers and firewalls answer every range request with 416, so a 416 is accepted only if the
    /// length of the whole body confirms it.
    private func partOrWhole(
        from offset: Int64, to end: Int64?, validator: String?, isGap: Bool
    ) async throws(UpstreamFailure) -> UpstreamResponse {
        do {
            if isGap, let end { return try await open(gap: offset..<end) }
            return try await open(from: offset, to: end, validator: validator)
        } catch {
            guard case .refused(let refusal) = error, refusal.status == 416, offset > 0 || end != nil
            else { throw error }
            let whole = try await open(from: 0, to: nil, validator: nil)
            guard offset > 0, let total = whole.metadata.total, total <= offset else { return whole }
            whole.body.cancel()
            throw error
        }
    }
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
