import OCI
import OCIClient
import Upstream

/// Sends write requests to one repository of an upstream registry.
struct RepositoryWriter: Sendable {
    private static let responseLimit: Int64 = 64 << 10

    let repository: Repository
    let connection: RegistryConnection
    let identity: UpstreamIdentity

    /// - Parameters:
    ///   - location: the URL to use instead of `resource`.
    ///   - source: another repository that the request reads.
    func send(
        _ resource: String, _ change: UpstreamWriteRequest, query: String? = nil,
        at location: UpstreamURL? = nil, source: RepositoryName? = nil
    ) async throws(UpstreamFailure) -> UpstreamMetadata {
        let request = UpstreamRegistryRequest(
            kind: .push, repository: repository.name, resource: resource, query: query,
            limit: Self.responseLimit, page: location, change: change, source: source)
        let response = try await connection.change(request, as: identity)
        response.body.cancel()
        return response.metadata
    }

    /// Returns the URL at which an upload continues. A registry behind a load balancer may report the wrong
    /// scheme.
    func uploadURL(in metadata: UpstreamMetadata) throws(UpstreamFailure) -> UpstreamURL {
        guard let endpoint = connection.endpoints.first, let location = metadata.location,
            let url = try? endpoint.upstream.base.resolving(location: location)
        else {
            throw .unusable(
                upstream: repository.registry.text,
                reason: "the upload response has no usable Location header")
        }
        let origin = endpoint.upstream.base.origin
        return url.origin.host == origin.host
            ? UpstreamURL(origin: origin, path: url.path, query: url.query) : url
    }

    func classify(_ failure: UpstreamFailure) -> ImagePush.Failure {
        ImagePush.Failure(failure, of: repository, as: identity)
    }
}
