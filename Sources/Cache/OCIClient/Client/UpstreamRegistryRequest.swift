import OCI
import Support
import Upstream

/// A request to a registry, before the endpoint and credentials are chosen.
package struct UpstreamRegistryRequest: Sendable {
    /// The kinds of request that registries rate-limit separately.
    package enum Kind: Hashable, Sendable, CaseIterable {
        /// Manifest GETs, which count against rate limits.
        case manifest
        /// HEAD requests, which do not count against rate limits.
        case head
        case blob
        case list
        /// All requests that are part of a push.
        case push
    }

    package var kind: Kind
    package var repository: RepositoryName
    /// The path below the repository, such as `manifests/latest`.
    package var resource: String
    package var query: String?
    /// The maximum response size, in bytes.
    package var limit: Int64
    /// The expected digest of content that is requested by digest.
    package var digest: Digest?
    /// The tag of a manifest that is requested by tag.
    var tag: Tag?
    var accept: [String] = []
    package var span: UpstreamRequest.Span?
    /// The URL of a later page of a list. It is requested instead of `resource`, at the endpoint that named
    /// it.
    package var page: UpstreamURL?
    /// Makes the request a long poll with this timeout.
    var longPoll: Duration?
    var headers: [String: String] = [:]

    package var path: String { "/v2/\(repository)/\(resource)" }

    /// The method and body of a write request.
    package var change: UpstreamWriteRequest?
    /// Another repository that the request's scope must include.
    package var source: RepositoryName?

    /// Whether the request concerns the registry as a whole rather than `repository`.
    package var isOfRegistry = false

    package init(
        kind: Kind, repository: RepositoryName, resource: String, query: String? = nil, limit: Int64,
        digest: Digest? = nil, accept: [String] = [], span: UpstreamRequest.Span? = nil,
        page: UpstreamURL? = nil, change: UpstreamWriteRequest? = nil, source: RepositoryName? = nil
    ) {
        self.kind = kind
        self.repository = repository
        self.resource = resource
        self.query = query
        self.limit = limit
        self.digest = digest
        self.accept = accept
        self.span = span
        self.page = page
        self.change = change
        self.source = source
    }

    /// The token scope, or empty if there is none.
    package var scope: String {
        if isOfRegistry { return "" }
        let scope = "repository:\(repository):pull"
        guard kind == .push else { return scope }
        return scope + ",push" + (source.map { " repository:\($0):pull" } ?? "")
    }

    package var isOfBlob: Bool { resource.hasPrefix("blobs/") }

    /// The equivalent HEAD request.
    package var head: UpstreamRegistryRequest {
        var head = self
        head.kind = .head
        return head
    }

    /// - Parameters:
    ///   - namespace: the intended registry, for an endpoint that may serve others too.
    ///   - name: the endpoint's name for the repository, if it differs from this node's.
    ///   - isAPIRoot: whether the path of `base` replaces `/v2`.
    package func request(
        at base: UpstreamURL, namespace: RegistryHost?, as name: String? = nil, isAPIRoot: Bool = false
    )
        -> UpstreamRequest
    {
        let location = base.appending("\(isAPIRoot ? "" : "/v2")/\(name ?? repository.text)/\(resource)")
        let url = page ?? UpstreamURL(origin: location.origin, path: location.path, query: query)
        var request = UpstreamRequest(
            url.naming(namespace), limit: limit, span: span, accept: accept,
            method: change.map { .change($0) } ?? (kind == .head ? .head : .get), authorization: .none)
        request.expected = digest
        request.ownHeaders = headers
        request.longPoll = longPoll
        request.timeout = longPoll
        // An upload location at another origin is trusted no more than a redirect target.
        if url.origin != base.origin { request.redirectedFrom = base.origin }
        return request
    }
}

extension UpstreamURL {
    /// Returns the URL with the registry's name as `ns`, unless the query already has one.
    fileprivate func naming(_ namespace: RegistryHost?) -> UpstreamURL {
        let fields = (query ?? "").split(separator: "&")
        guard let namespace, !fields.contains(where: { $0.hasPrefix("ns=") }) else { return self }
        // Brackets are the only characters of a host that a query does not allow.
        let name = namespace.text.replacing("[", with: "%5B").replacing("]", with: "%5D")
        return UpstreamURL(
            origin: origin, path: path, query: (fields + ["ns=\(name)"]).joined(separator: "&"))
    }
}
