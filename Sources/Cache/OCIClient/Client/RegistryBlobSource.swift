import OCI
import PullThrough
import Support
import Upstream

/// Downloads a blob from one registry endpoint or its redirect target. Blobs are addressed by digest, so any
/// other source can resume the download, and no validators are needed.
package struct RegistryBlobSource: BodySource {
    /// The maximum blob size, in bytes.
    static let limit: Int64 = 1 << 40

    let connection: RegistryConnection
    let endpoint: RegistryConnection.Endpoint
    let digest: Digest
    let repository: RepositoryName
    let identity: UpstreamIdentity

    package var name: String { endpoint.upstream.name }
    /// Whether the endpoint is known to be an edgenode.
    package var isNode: Bool { endpoint.upstream.isParent || connection.nodes.withLock { $0.contains(name) } }
    package var sharedServer: SharedServer? {
        isNode ? nil : SharedServer(endpoint.upstream, in: connection.pool)
    }

    /// Returns the endpoint's name for a repository of this registry.
    package func path(of repository: RepositoryName) -> String {
        connection.parentName(of: repository) ?? repository.text
    }

    /// Requests another resource of the blob's repository, with the same endpoint and identity.
    /// - Parameter longPoll: makes the request a long poll with this timeout.
    package func get(
        _ resource: String, query: String, from offset: Int64, limit: Int64, longPoll: Duration? = nil
    ) async throws(UpstreamFailure) -> UpstreamResponse {
        var request = UpstreamRegistryRequest(
            kind: .blob, repository: repository, resource: resource, query: query, limit: limit,
            span: offset > 0 ? UpstreamRequest.Span(start: offset) : nil)
        request.longPoll = longPoll
        let reply = try await connection.reply(to: request, as: identity, at: [endpoint])
        return Self.marked(reply.answer, isPrivate: reply.access == .private)
    }

    package func open(
        from offset: Int64, to end: Int64?, validator: String?
    ) async throws(UpstreamFailure) -> UpstreamResponse {
        try connection.admit(identity)
        let span = offset > 0 || end != nil ? UpstreamRequest.Span(start: offset, end: end) : nil
        let key = RedirectTargets.Key(
            repository: repository, digest: "\(digest)@\(name)",
            login: connection.key(await connection.login(of: identity, for: repository)))
        if let target = connection.targets.target(key) {
            do throws(UpstreamFailure) {
                return try await getDirectly(target, span)
            } catch {
                guard error != .cancelled else { throw error }
                // After any failure, ask the registry for the blob's current location.
                connection.targets.drop(key)
            }
        }
        var request = UpstreamRegistryRequest(
            kind: .blob, repository: repository, resource: "blobs/\(digest)", limit: Self.limit)
        (request.span, request.digest) = (span, digest)
        let reply = try await connection.reply(to: request, as: identity, at: [endpoint])
        let metadata = reply.answer.metadata
        if let landing = metadata.landing {
            let origin = endpoint.upstream.base.origin
            connection.targets.remember(
                .init(url: landing, from: origin, isPrivate: reply.access == .private), for: key)
        }
        return Self.marked(reply.answer, isPrivate: reply.access == .private)
    }

    private func getDirectly(
        _ target: RedirectTargets.Target, _ span: UpstreamRequest.Span?
    ) async throws(UpstreamFailure) -> UpstreamResponse {
        var request = UpstreamRequest(target.url, limit: Self.limit, span: span, authorization: .none)
        (request.redirectedFrom, request.expected) = (target.from, digest)
        request.passes = endpoint.authorizer.passes(for: "repository:\(repository):pull")
        return Self.marked(
            try await connection.get(request, from: endpoint), isPrivate: target.isPrivate)
    }

    /// `FetchCoordinator` caches content as private if it was fetched with credentials.
    private static func marked(_ answer: UpstreamResponse, isPrivate: Bool) -> UpstreamResponse {
        var metadata = answer.metadata
        metadata.authenticated = isPrivate
        return UpstreamResponse(metadata: metadata, body: answer.body)
    }
}
