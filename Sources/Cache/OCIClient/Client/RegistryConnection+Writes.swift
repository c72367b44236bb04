import OCI
import Support
import Upstream

extension RegistryConnection {
    /// Sends a write request to the registry itself, which is the first endpoint.
    package func change(_ request: UpstreamRegistryRequest, as identity: UpstreamIdentity)
        async throws(UpstreamFailure)
        -> UpstreamResponse
    {
        guard let endpoint = endpoints.first else {
            throw .unreachable(upstream: upstream.host.text, reason: "no endpoint is configured")
        }
        try admit(identity)
        let login = await login(of: identity, for: request.repository)
        guard identity == .node else { return try await send(request, login, to: endpoint) }
        return try await sendAsNode(request, login, at: [endpoint]).answer
    }

    /// Throws unless the registry lets a credential push to a repository and refuses the same request without it.
    package func provePush(to repository: RepositoryName, with credential: UpstreamCredential)
        async throws(UpstreamFailure)
    {
        do throws(UpstreamFailure) { try await tryUpload(to: repository, as: .anonymous) } catch {
            guard error.isDenial else { throw error }
            return try await tryUpload(to: repository, as: .client(credential))
        }
        throw uncheckedLogin
    }

    /// Throws unless the registry demands credentials for `/v2/` and accepts these.
    package func proveLogin(_ credential: UpstreamCredential) async throws(UpstreamFailure) {
        guard upstream.passesCredentials, !upstream.wantsCertificate, let endpoint = endpoints.first,
            let any = try? RepositoryName("any")
        else { throw uncheckedLogin }
        var request = UpstreamRegistryRequest(kind: .list, repository: any, resource: "", limit: 1 << 20)
        (request.isOfRegistry, request.page) = (true, endpoint.upstream.base.appending("/v2/"))
        do throws(UpstreamFailure) {
            // Do not answer the challenge: token services issue tokens to anonymous clients too.
            try await get(request.request(at: endpoint.upstream.base, namespace: nil), from: endpoint).body
                .cancel()
        } catch {
            guard error.status == 401 else { throw error }
            return try await send(request, ResolvedCredential(credential), to: endpoint).body.cancel()
        }
        throw uncheckedLogin
    }

    /// The failure for credentials that the registry never checks.
    private var uncheckedLogin: UpstreamFailure {
        .refused(UpstreamErrorResponse(upstream: upstream.host.text, status: 403))
    }

    /// Starts an upload and cancels it.
    private func tryUpload(to repository: RepositoryName, as identity: UpstreamIdentity)
        async throws(UpstreamFailure)
    {
        var request = UpstreamRegistryRequest(
            kind: .push, repository: repository, resource: "blobs/uploads/", limit: 64 << 10)
        request.change = UpstreamWriteRequest(.post)
        let answer = try await change(request, as: identity)
        answer.body.cancel()
        guard let location = answer.metadata.location,
            let uploadURL = try? endpoints.first?.upstream.base.resolving(location: location)
        else { return }
        (request.change, request.page) = (UpstreamWriteRequest(.delete), uploadURL)
        _ = try? await change(request, as: identity)
    }
}
