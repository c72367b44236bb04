import Access
import Logging
import OCI
import PullThrough
import Routing
import Support
import Synchronization
import Upstream

/// The HTTP client for the configured upstream registries (docs/images.md).
public final class RegistryClient: RegistrySource {
    private let listed: [RegistryHost: RegistryConnection]
    /// Recently used connections to registries that only the parents know.
    private let others = Mutex<[RegistryHost: RegistryConnection]>([:])
    private static let othersAtMost = 256
    private let discovered: DiscoveredRegistries
    private let parents: [Upstream]
    /// Has the aliases and rewrites of registries that only the parents list.
    private let directory: RegistryDirectory?
    private let make: @Sendable (RegistryUpstream) throws(UpstreamClientError) -> RegistryConnection
    let pool: UpstreamPool
    private let upstreamMetrics: UpstreamMetricsFamily
    let containerdLogins: ContainerdLogins
    /// Nil unless this is a client node.
    package let direct: DirectRegistries?
    private let directConnections: [RegistryHost: RegistryConnection]

    /// Reads the registries' PEM files, which blocks.
    /// - Parameters:
    ///   - parents: the nodes that are queried for registries not in `upstreams`.
    ///   - credentials: the reloadable source of the registries' credentials, or nil if they never change.
    ///   - pool: its transport must permit redirects between the registries' endpoints
    ///     (`RedirectPolicy.configured`).
    /// - Throws: `UpstreamClientError` naming the unusable file.
    package init(
        _ upstreams: [RegistryUpstream], parents: [Upstream] = [], credentials: RegistryCredentials? = nil,
        directory: RegistryDirectory? = nil, containerdLogins: ContainerdLogins = ContainerdLogins(),
        direct: DirectRegistries? = nil, pool: UpstreamPool,
        resolver: any HostResolver = SystemHostResolver(), metrics: RegistryMetricsFamily,
        upstreamMetrics: UpstreamMetricsFamily, logger: Logger
    ) throws(UpstreamClientError) {
        let tokens = TokenService(pool: pool)
        let hash = KeyedHash()
        let listed = Set(upstreams.map(\.host))
        let make: @Sendable (RegistryUpstream) throws(UpstreamClientError) -> RegistryConnection = {
            upstream throws(UpstreamClientError) in
            // Client-chosen names must not create metric series.
            let series = listed.contains(upstream.host) ? upstream.host.text : "other"
            return try RegistryConnection(
                upstream, credentials: credentials, pool: pool, tokens: tokens, hash: hash,
                resolver: resolver,
                metrics: metrics[series], containerdLogins: containerdLogins, logger: logger)
        }
        var connections: [RegistryHost: RegistryConnection] = [:]
        for upstream in upstreams { connections[upstream.host] = try make(upstream) }
        (self.listed, self.make) = (connections, make)
        var directConnections: [RegistryHost: RegistryConnection] = [:]
        for upstream in direct?.upstreams ?? [] { directConnections[upstream.host] = try make(upstream) }
        self.directConnections = directConnections
        self.direct = direct
        (self.parents, self.directory) = (parents, directory)
        self.pool = pool
        discovered = DiscoveredRegistries(resolver: resolver, logger: logger) { upstream in
            do throws(UpstreamClientError) { return try make(upstream) } catch {
                logger.warning("not mirroring \(upstream.host): \(error)")
                return nil
            }
        }
        self.upstreamMetrics = upstreamMetrics
        self.containerdLogins = containerdLogins
    }

    public var localHop: RequestChain.Hop? { pool.localHop }

    /// The configured connections and the recently used others.
    package var connections: [RegistryConnection] {
        let throughParents = others.withLock { Array($0.values) }.filter {
            discovered.connection($0.upstream.host) == nil
        }
        return Array(listed.values) + discovered.connections + throughParents
    }

    /// Chooses between the parents and a direct connection for an unlisted registry.
    /// - Parameters:
    ///   - reference: the manifest that the client requests, if any.
    ///   - mayIntroduce: whether the request may add a registry that is not in use yet.
    package func discover(
        _ repository: Repository, reference: ManifestReference?, mayIntroduce: () async -> Bool
    ) async {
        let host = repository.registry
        guard let upstream = directory?.discovered(host) else { return }
        if !discovered.contains(host), directory?.containerd?.entries[host] == nil, await !mayIntroduce() {
            return
        }
        await discovered.add(upstream) {
            guard let parents = self.parentConnection(host) else { return true }
            return await parents.isUnknownToParents(
                reference.map { Self.ask(.manifest, $0, repository, []) }
                    ?? UpstreamRegistryRequest(
                        kind: .list, repository: repository.name, resource: "tags/list", query: "n=1",
                        limit: Manifest.limit))
        }
    }

    /// Returns the servers that the node contacts for a registry, unless it leaves the registry to its parents.
    func directEndpoints(of registry: RegistryHost) -> [UpstreamURL]? {
        let upstream = listed[registry]?.upstream ?? directory?.discovered(registry)
        return upstream?.parents.isEmpty == true ? upstream?.endpoints : nil
    }

    func connection(_ registry: RegistryHost) -> RegistryConnection? {
        listed[registry] ?? discovered.connection(registry) ?? parentConnection(registry)
    }

    private func parentConnection(_ registry: RegistryHost) -> RegistryConnection? {
        if parents.isEmpty { return nil }
        return others.withLock { others in
            if let connection = others[registry] { return connection }
            let upstream =
                directory.map {
                    $0.upstream(registry)
                        ?? RegistryUpstream(registry, through: parents, freshFor: $0.freshFor)
                } ?? RegistryUpstream(registry, through: parents)
            // These connections cache little of value, and any client can invent names.
            if others.count >= Self.othersAtMost { others = [:] }
            others[registry] = try? make(upstream)
            return others[registry]
        }
    }

    private func connection(_ repository: Repository) throws(UpstreamFailure) -> RegistryConnection {
        guard let connection = connection(repository.registry) else {
            if directory?.containerd != nil {
                throw .unusable(
                    upstream: repository.registry.text,
                    reason: "\(RegistryDirectoryError.unknown(repository.registry))")
            }
            throw .unreachable(upstream: repository.registry.text, reason: "the registry is not configured")
        }
        return connection
    }

    /// The connection that a client node uses while its site is down.
    func directConnection(_ repository: Repository) -> RegistryConnection? {
        direct?.mayRequest(repository) == true ? directConnections[repository.registry] : nil
    }

    /// Runs `ask` with the repository's connection, and with its direct one if that of a client node's site fails.
    private func withConnection<Value>(
        _ repository: Repository, _ ask: (RegistryConnection) async throws(UpstreamFailure) -> Value
    ) async throws(UpstreamFailure) -> Value {
        let usual = try connection(repository)
        guard let direct, let other = directConnection(repository) else { return try await ask(usual) }
        return try await direct.answer { () throws(UpstreamFailure) in
            try await ask(usual)
        } orElse: { () throws(UpstreamFailure) in
            try await ask(other)
        }
    }

    /// Tells a client node's site that a client has pulled the image with this manifest. It never contacts the registry.
    package func reportPull(of manifest: Digest, in repository: Repository) async throws(UpstreamFailure) {
        let connection = try connection(repository)
        var request = Self.ask(.manifest, .digest(manifest), repository, [])
        request.headers[NodeHeaders.pulled] = "yes"
        let parents = connection.endpoints.filter(\.upstream.isParent)
        _ = try await connection.send(request, nil, at: parents).0.body.whole()
    }

    // MARK: RegistrySource

    public func isAsked(_ registry: RegistryHost) -> Bool {
        // A client node's site is always asked, because its transport fails at once during an outage.
        direct != nil || connection(registry)?.isAsked == true
    }

    public func head(
        _ reference: ManifestReference, of repository: Repository, accept: [String],
        as identity: UpstreamIdentity
    ) async throws(UpstreamFailure) -> ManifestMetadata {
        let reply: RegistryConnection.Reply
        do throws(UpstreamFailure) {
            reply = try await withConnection(repository) { connection throws(UpstreamFailure) in
                try await connection.reply(to: Self.ask(.head, reference, repository, accept), as: identity)
            }
        } catch {
            // A client node keeps a tag that only its site may have.
            if direct != nil, error.isNotFound, !error.isOfSite {
                throw .unable(upstream: repository.registry.text, reason: "it does not have \(reference)")
            }
            // The refusal may apply only to HEAD, so try GET. A refusal by a token service has no content
            // type.
            guard case .refused(let refusal) = error, [400, 403, 405, 501].contains(refusal.status),
                refusal.status != 403 || refusal.contentType != nil
            else { throw error }
            return try await manifest(reference, of: repository, accept: accept, as: identity).metadata
        }
        reply.answer.body.cancel()
        let metadata = reply.answer.metadata
        let told = metadata.digest.flatMap { try? Digest(parsing: $0) }
        if case .digest(let digest) = reference, let told, told != digest,
            told.algorithm == digest.algorithm
        {
            throw .unusable(
                upstream: reply.endpoint.upstream.name,
                reason: "requested \(digest), but the response is for \(told)")
        }
        return ManifestMetadata(
            digest: told, mediaType: ManifestType.essence(metadata.contentType ?? ""),
            size: metadata.length, access: reply.access, origin: reply.endpoint.upstream.name,
            tagTime: metadata.tagTime)
    }

    public func manifest(
        _ reference: ManifestReference, of repository: Repository, accept: [String],
        as identity: UpstreamIdentity
    ) async throws(UpstreamFailure) -> (metadata: ManifestMetadata, bytes: [UInt8]) {
        try await withConnection(repository) { connection throws(UpstreamFailure) in
            try await manifest(reference, of: repository, accept: accept, as: identity, over: connection)
        }
    }

    private func manifest(
        _ reference: ManifestReference, of repository: Repository, accept: [String],
        as identity: UpstreamIdentity, over connection: RegistryConnection
    ) async throws(UpstreamFailure) -> (metadata: ManifestMetadata, bytes: [UInt8]) {
        let ask = Self.ask(.manifest, reference, repository, accept)
        var failures = EndpointFailures(of: connection.upstream)
        // Try the endpoints one by one, so that a mismatch at one does not prevent trying the next.
        for endpoint in connection.endpoints {
            do throws(UpstreamFailure) {
                let reply = try await connection.reply(to: ask, as: identity, at: [endpoint])
                return try await proven(reply, reference)
            } catch {
                try failures.add(error, at: endpoint)
            }
        }
        throw failures.result
    }

    /// Reads a manifest body and verifies its digest and type.
    private func proven(
        _ reply: RegistryConnection.Reply, _ reference: ManifestReference
    ) async throws(UpstreamFailure) -> (metadata: ManifestMetadata, bytes: [UInt8]) {
        let upstream = reply.endpoint.upstream.name
        let body = try await BufferedResponse(reading: reply.answer, limit: Manifest.limit)
        defer { body.reservation?.release() }
        let bytes = body.bytes
        let told = reply.answer.metadata.digest.flatMap { try? Digest(parsing: $0) }
        let expected = reference.digest ?? told
        let found = Digest(ofManifest: bytes, expecting: expected)
        if let expected, expected != found {
            upstreamMetrics[upstream].errors.add(.mismatch)
            throw .unusable(
                upstream: upstream,
                reason: "the manifest has the digest \(found), not \(expected)"
                    + (reference.digest == nil ? " as stated in Docker-Content-Digest" : ""))
        }
        let type: String
        do throws(ManifestType.Mismatch) {
            type = try ManifestType.of(bytes, told: reply.answer.metadata.contentType)
        } catch {
            throw .unusable(upstream: upstream, reason: "invalid manifest \(reference): \(error)")
        }
        return (
            ManifestMetadata(
                digest: found, mediaType: type, size: Int64(bytes.count), access: reply.access,
                origin: upstream, tagTime: reply.answer.metadata.tagTime),
            bytes
        )
    }

    public func headBlob(
        _ digest: Digest, of repository: Repository, as identity: UpstreamIdentity
    ) async throws(UpstreamFailure) -> BlobMetadata {
        try await withConnection(repository) { connection throws(UpstreamFailure) in
            try await headBlob(digest, of: repository, as: identity, over: connection)
        }
    }

    private func headBlob(
        _ digest: Digest, of repository: Repository, as identity: UpstreamIdentity,
        over connection: RegistryConnection
    ) async throws(UpstreamFailure) -> BlobMetadata {
        let ask = UpstreamRegistryRequest(
            kind: .head, repository: repository.name, resource: "blobs/\(digest)",
            limit: RegistryBlobSource.limit)
        let reply: RegistryConnection.Reply
        do throws(UpstreamFailure) { reply = try await connection.reply(to: ask, as: identity) } catch {
            // Some registries, such as public.ecr.aws, reject every blob HEAD with these statuses, so try
            // GET.
            guard let status = error.status, [400, 401, 403, 405, 501].contains(status) else { throw error }
            var first = ask
            (first.kind, first.span) = (.blob, UpstreamRequest.Span(start: 0, end: 1))
            reply = try await connection.reply(to: first, as: identity)
        }
        reply.answer.body.cancel()
        let metadata = reply.answer.metadata
        return BlobMetadata(
            digest: metadata.digest.flatMap { try? Digest(parsing: $0) }, size: metadata.total,
            access: reply.access)
    }

    public func blob(
        _ digest: Digest, of repository: Repository, as identity: UpstreamIdentity
    ) -> [any BodySource] {
        func sources(of connection: RegistryConnection) -> [RegistryBlobSource] {
            connection.endpoints.map { endpoint in
                RegistryBlobSource(
                    connection: connection, endpoint: endpoint, digest: digest, repository: repository.name,
                    identity: identity)
            }
        }
        guard let connection = connection(repository.registry) else { return [] }
        guard let direct, let other = directConnection(repository) else { return sources(of: connection) }
        return sources(of: connection).map {
            SiteBlobSource(site: $0, direct: sources(of: other), registries: direct)
        }
    }

    public func tags(
        of repository: Repository, as identity: UpstreamIdentity
    ) async throws(UpstreamFailure) -> RegistryList<String> {
        try await withConnection(repository) { connection throws(UpstreamFailure) in
            try await connection.tags(of: repository.name, as: identity)
        }
    }

    public func referrers(
        of digest: Digest, in repository: Repository, as identity: UpstreamIdentity
    ) async throws(UpstreamFailure) -> RegistryList<Descriptor> {
        try await withConnection(repository) { connection throws(UpstreamFailure) in
            try await connection.referrers(of: digest, in: repository.name, as: identity)
        }
    }

    private static func ask(
        _ kind: UpstreamRegistryRequest.Kind, _ reference: ManifestReference, _ repository: Repository,
        _ accept: [String]
    ) -> UpstreamRegistryRequest {
        var request = UpstreamRegistryRequest(
            kind: kind, repository: repository.name, resource: "manifests/\(reference)",
            limit: Manifest.limit, digest: reference.digest,
            accept: accept.isEmpty ? MediaType.manifests : accept)
        if case .tag(let tag) = reference { request.tag = tag }
        return request
    }
}

extension ManifestReference {
    fileprivate var digest: Digest? { if case .digest(let digest) = self { digest } else { nil } }
}

/// Provides the connections used to write to registries.
package protocol RegistryConnections: Sendable {
    func connection(to registry: RegistryHost) -> RegistryConnection?
}

extension RegistryClient: RegistryConnections {
    package func connection(to registry: RegistryHost) -> RegistryConnection? { connection(registry) }
}
