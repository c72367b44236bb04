import ChunkStore
import Routing
import Support
import Upstream

/// The choice of credentials for requests to a registry.
extension RegistryConnection {
    /// Sends a request anonymously if that may suffice, and otherwise with the identity's credentials. Only
    /// content that is available anonymously is public.
    /// - Parameter locations: the endpoints to try, or nil for all.
    func reply(
        to request: UpstreamRegistryRequest, as identity: UpstreamIdentity, at locations: [Endpoint]? = nil
    ) async throws(UpstreamFailure) -> Reply {
        try admit(identity)
        let locations = locations ?? endpoints
        if upstream.machineServers == .unknown, upstream.parents.isEmpty {
            throw .unable(
                upstream: upstream.host.text,
                reason: "machine-route.json is damaged; run: sudo edgenode clients configure")
        }
        guard upstream.machineServers == .followed, locations.count > 1 else {
            return try await verifiedReply(to: request, as: identity, at: locations)
        }
        // Each server gets its chance to ask for a login before its failure is weighed against the others'.
        var failures = EndpointFailures(of: upstream)
        for endpoint in locations {
            do throws(UpstreamFailure) {
                return try await verifiedReply(to: request, as: identity, at: [endpoint])
            } catch {
                try failures.add(error, at: endpoint)
            }
        }
        throw failures.result
    }

    private func verifiedReply(
        to request: UpstreamRegistryRequest, as identity: UpstreamIdentity, at locations: [Endpoint]
    ) async throws(UpstreamFailure) -> Reply {
        var locations = locations
        while true {
            let reply = try await firstReply(to: request, as: identity, at: locations)
            // A response verifies a client's credentials for the whole repository, so it must not come from a
            // mirror that ignores them.
            guard case .client = identity, upstream.mirrors.contains(reply.endpoint.upstream.base),
                classes[Location(request.repository, at: reply.endpoint)] != .private
            else { return reply }
            reply.answer.body.cancel()
            locations.removeAll { $0.upstream.base == reply.endpoint.upstream.base }
            guard !locations.isEmpty else {
                throw .unable(
                    upstream: reply.endpoint.upstream.name, reason: "the mirror does not check credentials")
            }
        }
    }

    private func firstReply(
        to request: UpstreamRegistryRequest, as identity: UpstreamIdentity, at locations: [Endpoint]
    ) async throws(UpstreamFailure) -> Reply {
        if !upstream.parents.isEmpty { return try await given(request, to: identity, by: locations) }
        let login = await login(of: identity, for: request.repository)
        if upstream.wantsCertificate { return try await closed(request, login, as: identity, at: locations) }
        if let login, locations.contains(where: { classes[Location(request.repository, at: $0)] == .private })
        {
            return try await closed(request, login, as: identity, at: locations)
        }
        do throws(UpstreamFailure) {
            return try await openly(request, at: locations, isTrusted: identity == .node)
        } catch {
            guard error.isDenial || error.status == 429 else { throw error }
            var known = login
            if login == nil, identity == .node, let status = error.status, error.needsAuthentication {
                known = await logins.login(after: nil, status: status, for: request.repository)
            }
            guard let known else { throw error }
            let reply = try await closed(request, known, as: identity, at: locations)
            if error.isDenial { classes[Location(request.repository, at: reply.endpoint)] = .private }
            return reply
        }
    }

    /// Sends a request to the parents, which report the content's visibility. Private content is returned
    /// only to clients that this node's rules allow to read it.
    private func given(
        _ request: UpstreamRegistryRequest, to identity: UpstreamIdentity, by parents: [Endpoint]
    ) async throws(UpstreamFailure) -> Reply {
        let (answer, endpoint) = try await send(request, nil, at: parents)
        let access: Visibility = answer.metadata.authenticated ? .private : .public
        guard access == .public || identity == .node else {
            answer.body.cancel()
            throw .refused(UpstreamErrorResponse(upstream: endpoint.upstream.name, status: 401))
        }
        return Reply(answer: answer, access: access, endpoint: endpoint, login: nil)
    }

    /// Requests public content, for any client.
    ///
    /// Manifest GETs count against a rate limit that is higher with credentials, and HEADs are free. So a
    /// manifest that an endpoint confirms to be public is fetched from that endpoint with the node's
    /// credentials. Nothing else may be, because this also serves anonymous clients.
    /// - Parameter isTrusted: whether the client has the same access as the node. If so, it is enough that
    ///   the repository was recently public.
    private func openly(
        _ request: UpstreamRegistryRequest, at locations: [Endpoint], isTrusted: Bool
    ) async throws(UpstreamFailure) -> Reply {
        let logins = self.logins.logins(for: request.repository)
        guard request.kind == .manifest, !logins.isSpared, let own = await logins.own() else {
            return try await anonymously(request, at: locations)
        }
        var open = locations
        if !isTrusted || !locations.allSatisfy({ classes[Location(request.repository, at: $0)] == .public }) {
            guard let location = try await shown(request, at: locations) else {
                return try await anonymously(request, at: locations)
            }
            open = [location]
        }
        do throws(UpstreamFailure) {
            return try await sendAsNode(request, own, at: open, access: .public)
        } catch {
            // If the upstream did not respond, an anonymous retry would fail too.
            guard error.isAnswer else { throw error }
            if error.status == 401 { logins.spare() }
            logger.notice("\(upstream.host) rejected the node's credentials: \(error)")
            return try await anonymously(request, at: locations)
        }
    }

    /// Returns the endpoint that confirms the content to be public, or nil if that cannot be determined.
    private func shown(
        _ request: UpstreamRegistryRequest, at locations: [Endpoint]
    ) async throws(UpstreamFailure) -> Endpoint? {
        do throws(UpstreamFailure) {
            let head = try await anonymously(request.head, at: locations)
            head.answer.body.cancel()
            return head.answer.metadata.isOfContent ? head.endpoint : nil
        } catch {
            // Some servers reject only HEAD, and a 404 without a body does not identify its sender. A GET
            // will decide.
            guard let status = error.status, status != 401 else { throw error }
            return nil
        }
    }

    private func anonymously(
        _ request: UpstreamRegistryRequest, at locations: [Endpoint]
    ) async throws(UpstreamFailure) -> Reply {
        do throws(UpstreamFailure) {
            let (answer, endpoint) = try await send(request, nil, at: locations)
            // The referrers list of private content is also an index, an empty one, so lists do not show that
            // a repository is public.
            if answer.metadata.isOfContent, request.kind != .list {
                classes[Location(request.repository, at: endpoint)] = .public
            }
            return Reply(answer: answer, access: .public, endpoint: endpoint, login: nil)
        } catch {
            if error.isDenial {
                for location in locations { classes[Location(request.repository, at: location)] = nil }
            }
            throw error
        }
    }

    private func closed(
        _ request: UpstreamRegistryRequest, _ login: ResolvedCredential?, as identity: UpstreamIdentity,
        at locations: [Endpoint]
    ) async throws(UpstreamFailure) -> Reply {
        if identity == .node { return try await sendAsNode(request, login, at: locations) }
        let (answer, endpoint) = try await send(request, login, at: locations)
        return Reply(answer: answer, access: .private, endpoint: endpoint, login: login)
    }

    /// Sends a request with the node's credentials. If they are rejected, checks for newer ones, because
    /// tokens in files are rotated and a helper's tokens expire. Amazon ECR reports expired credentials with
    /// 403.
    func sendAsNode(
        _ request: UpstreamRegistryRequest, _ login: ResolvedCredential?, at locations: [Endpoint],
        access: Visibility = .private
    ) async throws(UpstreamFailure) -> Reply {
        do throws(UpstreamFailure) {
            let (answer, endpoint) = try await send(request, login, at: locations)
            return Reply(answer: answer, access: access, endpoint: endpoint, login: login)
        } catch {
            guard error.needsAuthentication, let status = error.status,
                let other = await logins.login(after: login, status: status, for: request.repository)
            else { throw error }
            let (answer, endpoint) = try await send(request, other, at: locations)
            return Reply(answer: answer, access: access, endpoint: endpoint, login: other)
        }
    }
}
