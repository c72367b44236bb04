import PullThrough
import Support
import Upstream

/// A module zip with a known digest at a parent.
struct ZipSource: HTTPDeltaSource {
    let parent: UpstreamSource
    let digest: Digest
    /// Whether this node treats the zip as private, whatever the parent reports.
    let isPrivate: Bool

    var name: String { parent.name }
    var isNode: Bool { true }
    var entityTag: String { "\"\(digest.hex)\"" }

    /// A range is conditional on the digest, so that it never continues the bytes of another zip of the same version.
    func open(from offset: Int64, to end: Int64?, validator: String?) async throws(UpstreamFailure)
        -> UpstreamResponse
    {
        marked(try await parent.open(from: offset, to: end, validator: entityTag))
    }

    func get(_ action: DeltaAction, _ request: DeltaRequest, from offset: Int64, limit: Int64)
        async throws(UpstreamFailure)
        -> UpstreamResponse
    {
        var source = parent
        source.query = ZipDeltaRoute.delta(request, action).query
        source.longPoll = request.poll.longPollTimeout
        // With the limit of a zip, a held request would occupy a download slot.
        if case .status = action { source.limit = limit }
        if action.isAboutChunks { source.limit = limit }
        let response = try await source.open(from: offset, to: nil, validator: nil)
        guard response.metadata.contentType == ZipDeltaRoute.contentType else {
            response.body.cancel()
            throw .unusable(upstream: name, reason: "it has no deltas of module zips")
        }
        return marked(response)
    }

    private func marked(_ response: UpstreamResponse) -> UpstreamResponse {
        var metadata = response.metadata
        metadata.authenticated = metadata.authenticated || isPrivate
        return UpstreamResponse(metadata: metadata, body: response.body)
    }
}
