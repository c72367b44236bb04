import Upstream

/// A server's agreement to send the rest of a body: as a plain response, as a delta, or as both.
package struct SourceAnswer: Sendable {
    package var metadata: UpstreamMetadata
    /// Nil if only the delta is arriving.
    package var body: (any UpstreamBody)?
    /// The delta, and the source at which the plain bytes are requested again beside it or after it.
    package var delta: (supply: any DeltaSupply, plain: any BodySource)?

    package init(_ response: UpstreamResponse) {
        metadata = response.metadata
        body = response.body
    }

    package init(
        _ metadata: UpstreamMetadata, delta: any DeltaSupply, plain: any BodySource,
        body: (any UpstreamBody)? = nil
    ) {
        self.metadata = metadata
        self.body = body
        self.delta = (delta, plain)
    }
}

/// Resumes a body at a server, and checks that the response can continue it.
struct SourceOpener: Sendable {
    let source: any BodySource
    /// Nil if no delta is wanted.
    private let layer: (any LayerTransfer)?

    init(_ source: any BodySource, layer: (any LayerTransfer)? = nil) {
        self.source = source
        self.layer = layer
    }

    /// Resumes the body at `offset`. The response starts either at `offset` or at the beginning.
    /// - Parameters:
    ///   - end: the end of a range that is wanted alone.
    ///   - gapEnd: the end of a gap between the bytes that a download has. A delta continues beyond it.
    /// - Throws: `.unusable` also if the source's body ends at or before `offset`, as with a captive portal
    ///   page. With a validator, such a response is valid and means that the resource has changed.
    func rest(from offset: Int64, to end: Int64? = nil, gapEnd: Int64? = nil, validator: String? = nil)
        async throws(UpstreamFailure) -> SourceAnswer
    {
        let answer = try await partOrWhole(from: offset, to: end, gapEnd: gapEnd, validator: validator)
        let metadata = answer.metadata
        var rejectionReason: String?
        if ![0, offset].contains(metadata.offset) {
            rejectionReason = "the response starts at byte \(metadata.offset)"
        }
        if offset > 0, validator == nil, let total = metadata.total, total <= offset {
            rejectionReason = "the total size is \(total)"
        }
        guard let rejectionReason else { return answer }
        answer.body?.cancel()
        throw .unusable(upstream: source.name, reason: "requested offset \(offset), but \(rejectionReason)")
    }

    /// Requests the rest of the body from a node that has the same prefix, or else the whole body.
    func rest(after prefix: BodyPrefix) async throws(UpstreamFailure) -> SourceAnswer {
        var answer = try await rest(from: prefix.count, validator: prefix.tag)
        guard answer.metadata.offset > 0 else { return answer }
        guard answer.metadata.validator == prefix.tag else {
            // The source returns ranges regardless of the condition.
            answer.body?.cancel()
            return try await rest(from: 0)
        }
        answer.metadata.validator = nil
        return answer
    }

    /// Some servers and firewalls answer every range request with 416, so a 416 is accepted only if the
    /// length of the whole body confirms it.
    private func partOrWhole(from offset: Int64, to end: Int64?, gapEnd: Int64?, validator: String?)
        async throws(UpstreamFailure) -> SourceAnswer
    {
        do {
            return try await open(from: offset, to: end, gapEnd: gapEnd, validator: validator)
        } catch {
            let isRange = offset > 0 || end != nil || gapEnd != nil
            guard case .refused(let refusal) = error, refusal.status == 416, isRange else { throw error }
            let whole = try await open(from: 0, to: nil, gapEnd: nil, validator: nil)
            guard offset > 0, let total = whole.metadata.total, total <= offset else { return whole }
            whole.body?.cancel()
            throw error
        }
    }

    private func open(from offset: Int64, to end: Int64?, gapEnd: Int64?, validator: String?)
        async throws(UpstreamFailure) -> SourceAnswer
    {
        guard let layer, end == nil else {
            return SourceAnswer(try await source.open(from: offset, to: end ?? gapEnd, validator: validator))
        }
        return try await layer.open(source, from: offset, gapEnd: gapEnd, validator: validator)
    }
}
