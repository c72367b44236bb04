import Access
import ChunkStore
import DeltaTransfer
import HTTPFront
import Logging
import OCI
import OCIClient
import Prefetch
import PullThrough
import RegistryCore
import Routing
import StatusReport
import Support
import Upstream

/// The registry mirror. Serves every read endpoint of the OCI distribution specification 1.1 from the store,
/// from a download in progress, or from the upstream (docs/images.md). Mount it at `/v2` and `/v2/`.
///
/// A cache hit is served on the event loop. Anything that must wait runs as a task, and its downloads belong
/// to `FetchCoordinator` or `NamePuller`, not to the request.
public final class RegistryResponder: Responder {
    let directory: RegistryDirectory
    private let access: any AccessControl
    private let source: any RegistrySource
    private let names: NamePuller
    private let incident: DockerHubIncident
    package let manifests: ManifestEndpoint
    package let blobs: BlobEndpoint
    let lookup: ImageLookup
    let copies: ImageCopies
    private let attestations: AttestationReferrers
    private let catalog: CatalogEndpoint
    private let deltas: DeltaEndpoint?
    /// Handles the registries that accept pushes. Nil if there are none.
    let hosted: (any HostedEndpoint)?
    /// Nil in a program without hosting.
    let host: (any ImageHost)?
    private let logins: LoginCheck
    private let audit: any AuditLog
    /// Nil unless the node completes the images that its clients pull.
    private let pulls: PullTracker?
    private let targets = RequestTargetCache<RegistryTarget>()

    /// - Parameters:
    ///   - directory: resolves a request to a repository.
    ///   - source: provides content that is not cached.
    ///   - access: decides which client may access what.
    ///   - policy: decides which content may be served at all.
    ///   - verifiedCredentials: caches the results of checking client credentials.
    ///   - failures: records the requests that fail.
    package init(
        directory: RegistryDirectory, source: any RegistrySource, coordinator: FetchCoordinator,
        access: any AccessControl, policy: any PolicyControl = NoPolicy(),
        verifiedCredentials: VerifiedCredentialCache = VerifiedCredentialCache(),
        settings: RegistryServerSettings = RegistryServerSettings(), audit: any AuditLog = NoAuditLog(),
        failures: ServingFailures = ServingFailures(), deltas: DeltaService? = nil,
        host: (any ImageHost)? = nil, pulls: PullTracker? = nil,
        tags: TagAuthoritySlot = TagAuthoritySlot(),
        logger: Logger
    ) {
        self.pulls = pulls
        (self.directory, self.access, self.source, self.audit) = (directory, access, source, audit)
        let connections = source as? any RegistryConnections
        self.host = host
        logins = LoginCheck(
            registries: settings.loginRegistries, connection: { connections?.connection(to: $0) },
            verifiedCredentials: verifiedCredentials.cache(for: .login))
        let manifestStore = ManifestStore(coordinator: coordinator, pushes: host, logger: logger)
        let rights = RepositoryAccess(
            access: access, policy: policy, verifiedCredentials: verifiedCredentials,
            manifestStore: manifestStore)
        names = NamePuller(
            NamePuller.Settings(
                timeout: settings.refreshTimeout, missFor: settings.missFor,
                missForAtLeast: settings.missForAtLeast ?? settings.missFor,
                missesAtMost: settings.missesAtMost), coordinator: coordinator, logger: logger)
        incident = DockerHubIncident(
            source: source, coordinator: coordinator, isEnabled: settings.servesWhenRefused, logger: logger)
        connections?.followNeighbors(coordinator.outages)
        let deliveries = FailedDeliveries(clock: coordinator.monotonicClock)
        blobs = BlobEndpoint(
            source: source, access: rights, manifestStore: manifestStore, failures: deliveries,
            settings: settings, audit: audit, logger: logger)
        manifests = ManifestEndpoint(
            access: rights, names: names,
            manifests: ManifestFetch(
                source: source, access: rights, incident: incident, failures: deliveries,
                coordinator: coordinator,
                retryPauses: settings.retryPauses),
            manifestStore: manifestStore, blobs: blobs, pulls: pulls, tags: tags, audit: audit)
        let lists = ListEndpoint(
            source: source, access: rights, incident: incident, names: names, coordinator: coordinator,
            freshFor: settings.listsFreshFor, logger: logger)
        catalog = CatalogEndpoint(
            directory: directory, store: coordinator.store, host: host, access: access,
            logger: logger)
        hosted = host?.endpoint(
            directory: directory, manifestStore: manifestStore, rights: rights,
            pushers: verifiedCredentials.cache(for: .push))
        lookup = ImageLookup(
            directory: directory,
            discovery: RegistryDiscovery(
                client: source as? RegistryClient, store: coordinator.store,
                localAddresses: settings.localAddresses.compactMap { NetworkAddress($0) }),
            access: access, manifests: manifests, blobs: blobs, lists: lists,
            hosted: hosted, audit: audit, failures: failures)
        copies = ImageCopies(directory: directory, policy: policy, manifestStore: manifestStore)
        attestations = AttestationReferrers(lookup: lookup, manifestStore: manifestStore)
        self.deltas = deltas.map { [lookup] in
            DeltaEndpoint(sender: $0.sender, coordinator: coordinator, lookup: lookup)
        }
    }

    public func takesUpload(_ method: HTTPMethod, _ target: String) -> Bool {
        hosted != nil && (method == .put || method == .patch || method == .post)
    }

    /// Delivers queued pushes, and retries undelivered images, until the task is cancelled.
    public func maintain() async {
        async let retries: Void = manifests.retries.run()
        await host?.deliverPushes()
        await retries
    }

    /// The undelivered pushes of each upstream registry, by name.
    public var pushes: [String: NodeStatus.Registry.Pushes] { host?.pushes ?? [:] }

    /// The number of manifest and list lookups that are waiting for a fetch, including those that share one.
    package var pendingLookups: Int { names.waiterCount }

    public func respond(to request: Request) -> Answer {
        guard request.method == .get || request.method == .head else {
            guard let hosted else { return .now(withRegistryHeaders(.readOnly, namespace: nil)) }
            return hosted.respond(to: request, at: self)
        }
        if let target = targets.meaning(of: request) { return answer(target, request) }
        if request.target == RegistryToken.path,
            let token = access.token(for: request, purpose: RegistryToken.Scopes(of: request).purpose)
        {
            let response = withRegistryHeaders(RegistryToken.answer(token), namespace: nil)
            // Clients send their Docker Hub credentials to every mirror, but always with a scope.
            guard request.headers["Authorization"] != nil, RegistryToken.Scopes(of: request) == .login else {
                return .now(response)
            }
            return loggedIn(request, nil) { _ in response }
        }
        if let deltas, DeltaRoute.blobTarget(of: request.target) != nil {
            return answer(request, by: deltas)
        }
        let asked: RegistryRequest
        do throws(RegistryError) {
            asked = try RegistryRequest(target: request.target, query: request.query)
        } catch {
            if error.code == .blobUploadUnknown, let hosted { return hosted.respond(to: request, at: self) }
            return .now(withRegistryHeaders(error, namespace: nil))
        }
        switch asked.endpoint {
        case .base:
            return loggedIn(request, asked.namespace) { admission in
                // Marked private because other clients may be challenged for credentials here.
                let response = Response(
                    status: .ok, headers: ["Content-Type": "application/json"],
                    body: .array(Array("{}".utf8))
                ).given(to: admission, as: .private)
                return self.withRegistryHeaders(response, namespace: asked.namespace)
            }
        case .catalog(let page):
            return admitted(request, to: .node, asked.namespace) { admission in
                .later {
                    let response = await self.catalog.catalog(page, asked.namespace, request, admission)
                    return self.withRegistryHeaders(response, namespace: asked.namespace)
                }
            }
        case .manifest, .blob, .tags, .referrers: break
        }
        let target: RegistryTarget
        do throws(RegistryDirectoryError) {
            let (repository, upstream) = try directory.resolve(path: asked.path, namespace: asked.namespace)
            target = RegistryTarget(asked, repository, upstream)
        } catch {
            return .now(withRegistryHeaders(RegistryError(error), namespace: asked.namespace))
        }
        let answer = answer(target, request)
        if case .now = answer { targets.note(target, of: request) }
        return answer
    }

    private func answer(_ target: RegistryTarget, _ request: Request) -> Answer {
        guard case .blob = target.asked.endpoint, request.isFromOllama else { return read(target, request) }
        return read(target, request).withBlobLocation(of: request)
    }

    private func read(_ target: RegistryTarget, _ request: Request) -> Answer {
        let resource = AccessResource.repository(target.repository)
        let verdict = access.admit(request, to: resource)
        // Most clients are admitted immediately, which needs no escaping closure.
        if case .now(.success(let admission)) = verdict {
            return answer(AdmittedRequest(request: request, target: target, admission: admission))
        }
        return admitted(verdict, request, to: resource, target.namespace) { admission in
            self.answer(AdmittedRequest(request: request, target: target, admission: admission))
        }
    }

    /// Answers a client whose credentials, if it sent any, are valid for a login.
    private func loggedIn(
        _ request: Request, _ namespace: String?, _ response: @escaping @Sendable (Admission) -> Response
    ) -> Answer {
        admitted(request, to: .registry, namespace) { admission in
            guard admission.foreignCredential != nil else { return .now(response(admission)) }
            return .later {
                guard let refusal = await self.logins.refusal(of: admission, request) else {
                    return response(admission)
                }
                var error = RegistryError(refusal)
                RegistryToken.offer(&error.headers, to: request)
                return self.withRegistryHeaders(error, namespace: namespace)
            }
        }
    }

    private func answer(_ admitted: AdmittedRequest) -> Answer {
        guard admitted.admission.scope?.hasPrivateContent == true else { return serve(admitted) }
        return .later {
            do throws(RegistryError) {
                return await self.serve(try await admitted.applyingScope(self.manifests.access)).response()
            } catch {
                return self.withRegistryHeaders(
                    self.refused(error, admitted), namespace: admitted.target.namespace)
            }
        }
    }

    private func serve(_ admitted: AdmittedRequest) -> Answer {
        if PushProbe.isMisdirected(admitted) {
            // The client continues with its PUT, whose error response has a body that it can display.
            let error = RegistryError(.notFound, .manifestUnknown, RegistryError.readOnly.message)
            return .now(withRegistryHeaders(error, namespace: admitted.target.namespace))
        }
        if let hosted, PushProbe.matches(admitted) {
            return .later {
                do throws(RegistryError) {
                    return self.withRegistryHeaders(
                        try await hosted.answer(probe: admitted, at: self),
                        namespace: admitted.target.namespace)
                } catch {
                    return self.withRegistryHeaders(error, namespace: admitted.target.namespace)
                }
            }
        }
        guard !admitted.lacksCertificateAccess else {
            return .now(
                withRegistryHeaders(
                    refused(admitted.privacyError, admitted), namespace: admitted.target.namespace))
        }
        if let response = hot(admitted) { return .now(response) }
        return Answer.later {
            let response = await Response.renewable { await self.cold(admitted) }
            return self.withRegistryHeaders(response, namespace: admitted.target.namespace)
        }.asked(by: admitted.request, at: source.localHop) { reason in
            self.withRegistryHeaders(
                RegistryError(Status(508), .unavailable, reason), namespace: admitted.target.namespace)
        }
    }

    private func answer(_ request: Request, by deltas: DeltaEndpoint) -> Answer {
        let (route, repository): (DeltaRoute, Repository)
        do throws(RegistryError) {
            route = try DeltaRoute(request)
            do {
                repository = try directory.resolve(path: route.path, namespace: route.namespace).repository
            } catch {
                throw RegistryError(error)
            }
        } catch {
            return .now(withRegistryHeaders(error, namespace: nil))
        }
        return admitted(request, to: .repository(repository), route.namespace) { admission in
            Answer.later {
                let requester: DeltaRequester =
                    admission.user == nil || admission.isClientNode
                    ? .anonymous(address: request.client) : .authenticated
                let response = await deltas.answer(route, in: repository, request, for: requester)
                return self.withRegistryHeaders(
                    response, namespace: route.namespace ?? repository.registry.text)
            }.asked(by: request, at: self.source.localHop) {
                self.withRegistryHeaders(
                    RegistryError(Status(508), .unavailable, $0),
                    namespace: route.namespace ?? repository.registry.text)
            }
        }
    }

    package func admitted(
        _ request: Request, to resource: AccessResource, _ namespace: String?,
        _ next: @escaping @Sendable (Admission) -> Answer
    ) -> Answer {
        admitted(access.admit(request, to: resource), request, to: resource, namespace, next)
    }

    /// Calls `next` if the client is admitted, or responds with the denial. Does not defer if the decision is
    /// immediate.
    private func admitted(
        _ verdict: AccessDecision, _ request: Request, to resource: AccessResource, _ namespace: String?,
        _ next: @escaping @Sendable (Admission) -> Answer
    ) -> Answer {
        let refused: @Sendable (AccessDenial) -> Response = { refusal in
            if case .repository(let repository) = resource {
                self.lookup.record(refusal, of: repository, request)
            } else if resource == .registry, request.bringsCredentials {
                self.audit.record(AuditEvent(.deny, "login", client: request.client, reason: refusal.reason))
            }
            var error = RegistryError(refusal)
            if resource == .registry { RegistryToken.offer(&error.headers, to: request) }
            return self.withRegistryHeaders(error, namespace: namespace)
        }
        switch verdict {
        case .now(.success(let admission)): return next(admission)
        case .now(.failure(let refusal)): return .now(refused(refusal))
        case .later(let verdict):
            return .later {
                switch await verdict() {
                case .success(let admission): await next(admission).response()
                case .failure(let refusal): refused(refusal)
                }
            }
        }
    }

    /// Returns the complete response if the content is cached, fresh, accessible to the client and allowed
    /// without waiting.
    private func hot(_ admitted: AdmittedRequest) -> Response? {
        switch admitted.asked.endpoint {
        case .manifest(let reference): return manifests.hot(reference, admitted)
        case .blob(let digest):
            guard var response = blobs.hot(digest, admitted) else { return nil }
            pulls?.observe(blob: digest, in: &response, to: admitted)
            return response
        default: return nil
        }
    }

    private func cold(_ admitted: AdmittedRequest) async -> Response {
        if let name = admitted.target.reference { copies.coordinator.copyHints.noteRequest(of: name) }
        await lookup.discovery.prepare(admitted)
        do throws(RegistryError) {
            if let loggedIn = admitted.withContainerdLogin(of: lookup.discovery.client) {
                do throws(RegistryError) { return try await response(to: loggedIn) } catch {
                    // Some registries hide a repository from an account without access. containerd sends a pod's
                    // pull secret only after the challenge that an anonymous request gets.
                    guard error.code.kind == .notFound else { throw error }
                }
            }
            return try await response(to: admitted)
        } catch {
            return refused(await incident.review(error, for: admitted), admitted)
        }
    }

    private func response(to admitted: AdmittedRequest) async throws(RegistryError) -> Response {
        switch admitted.asked.endpoint {
        case .manifest(let reference):
            if let response = try await attestations.response(to: admitted) { return response }
            let (content, stale) = try await lookup.manifest(reference, admitted)
            if case .tag = reference {
                blobs.stalePulls.note(content.reference.digest, isStale: stale?.outage != nil, for: admitted)
            }
            var response = await manifests.serve(content, admitted, stale: stale)
            if admitted.upstream.hosted != nil {
                hosted?.addTagTime(of: reference, admitted, to: &response.headers)
            }
            if admitted.request.isFromChildNode {
                // The child spends this node's quota.
                let quota = lookup.discovery.client?.quota(at: admitted.repository.registry)
                for (name, value) in quota?.headers ?? [] { response.headers.add(name, value) }
            }
            return response
        case .blob(let digest):
            let delivery = pulls?.observe(blob: digest, admitted)
            var response = blobs.serve(try await lookup.blob(digest, admitted), digest, admitted)
            response.delivery = delivery
            return response
        case .tags(let page):
            let found = try await lookup.tags(page, admitted)
            return admitted.given(
                RegistryResponses.tags(
                    found.entries, hasMore: found.hasMore, page, admitted, stale: found.stale),
                as: found.access)
        case .referrers(let digest, let types):
            let query = try RegistryRequest.all(of: admitted.request.query ?? "")
            let found = try await lookup.referrers(
                of: digest, types: types, after: query.first { $0.0 == "last" }?.1, admitted)
            return ListEndpoint.serve(found, isFiltered: !types.isEmpty, query: query, admitted)
        case .base, .catalog: return RegistryError.unknownEndpoint.response
        }
    }

    private func refused(_ error: RegistryError, _ admitted: AdmittedRequest) -> Response {
        lookup.record(error, admitted)
        return error.response
    }

    package func withRegistryHeaders(_ error: RegistryError, namespace: String?) -> Response {
        withRegistryHeaders(error.response, namespace: namespace)
    }

    package func withRegistryHeaders(_ response: Response, namespace: String?) -> Response {
        var response = response
        RegistryResponses.finish(&response.headers, namespace: namespace)
        return response
    }
}
