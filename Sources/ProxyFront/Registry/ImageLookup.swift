import Access
import HTTPFront
import OCI
import Prefetch
import PullThrough
import RegistryCore
import Routing
import StatusReport
import Support
import Upstream

/// Finds the content of mirrored and hosted repositories, for HTTP requests, deltas and `LocalContentService`.
struct ImageLookup: Sendable {
    let directory: RegistryDirectory
    let discovery: RegistryDiscovery
    let access: any AccessControl
    let manifests: ManifestEndpoint
    let blobs: BlobEndpoint
    let lists: ListEndpoint
    let hosted: (any HostedEndpoint)?
    let audit: any AuditLog
    let failures: ServingFailures
    /// Set only for the lookups of `[keep]`.
    var pullSecrets: (@Sendable (Repository) -> [UpstreamCredential])?
    /// Replaces the rights of `Caller.node`. Set only for the completion of pulled images.
    var nodeAdmission: Admission?

    /// Returns nil for a mirrored repository.
    private func host(of admitted: AdmittedRequest) async throws(RegistryError) -> (any HostedEndpoint)? {
        guard admitted.upstream.hosted != nil, let hosted else { return nil }
        // Checked first, so that missing content gets the same error.
        guard admitted.admission.includesPrivate else { throw admitted.privacyError }
        await hosted.waitUntilReady()
        return hosted
    }

    func manifest(_ reference: ManifestReference, _ admitted: AdmittedRequest) async throws(RegistryError)
        -> ManifestEndpoint.Found
    {
        if let host = try await host(of: admitted) {
            return (try await host.lookUp(reference, admitted), nil)
        }
        do { return try await manifests.lookUp(reference, admitted) } catch {
            if error.kind == .notFound, case .digest(let digest) = reference {
                await manifests.revalidateTags(listing: digest, admitted)
            }
            throw error
        }
    }

    func blob(_ digest: Digest, _ admitted: AdmittedRequest) async throws(RegistryError) -> BlobEndpoint.Found
    {
        let host = try await host(of: admitted)
        try await blobs.checkPolicy(digest, admitted)
        if let host { return try await host.blob(digest, admitted) }
        do { return try await blobs.lookUp(digest, admitted) } catch {
            if error.kind == .notFound { await manifests.revalidateTags(listing: digest, admitted) }
            throw error
        }
    }

    func tags(_ page: Pagination, _ admitted: AdmittedRequest) async throws(RegistryError)
        -> ListEndpoint.Found<String>
    {
        if let released = admitted.released {
            let (rights, repository) = (manifests.access, admitted.repository)
            try await rights.enforcePolicy(on: .image(repository, tag: nil, digest: nil))
            let (entries, hasMore) = SortedNames(released.tags.keys.map(\.text)).entries(page) {
                rights.shows($0, of: repository)
            }
            return ListEndpoint.Found(entries: entries, hasMore: hasMore)
        }
        if let host = try await host(of: admitted) { return try await host.tags(page, admitted) }
        return try await lists.tags(page, admitted)
    }

    /// Only the lists of hosted repositories have pages, each of which ends once its annotations reach `byteLimit`.
    func referrers(
        of digest: Digest, types: [String] = [], after last: String? = nil, byteLimit: Int = 4 << 20,
        _ admitted: AdmittedRequest
    ) async throws(RegistryError) -> ListEndpoint.Found<Descriptor> {
        guard let host = try await host(of: admitted) else {
            return try await lists.referrers(of: digest, types: types, admitted)
        }
        return try await host.referrers(of: digest, types: types, after: last, byteLimit: byteLimit, admitted)
    }

    /// Resolves a name, admits the caller and runs a lookup. Records a failure as for a pull.
    func admitting<Value>(
        _ caller: Caller, to asked: RegistryRequest, options: FetchOptions,
        _ lookup: (AdmittedRequest) async throws(RegistryError) -> Value
    ) async throws(RegistryError) -> Value {
        let (target, context): (RegistryTarget, Request)
        do throws(RegistryDirectoryError) {
            let (repository, upstream) = try directory.resolve(path: asked.path, namespace: asked.namespace)
            (target, context) = (
                RegistryTarget(asked, repository, upstream), caller.context(options)
            )
        } catch {
            throw RegistryError(error)
        }
        switch await caller.admission(to: .repository(target.repository), by: access) {
        case .failure(let denial):
            record(denial, of: target.repository, context)
            throw RegistryError(denial)
        case .success(var admission):
            if case .node = caller, let nodeAdmission { admission = nodeAdmission }
            var admitted = AdmittedRequest(request: context, target: target, admission: admission)
            do throws(RegistryError) {
                admitted = try await admitted.applyingScope(manifests.access)
                guard !admitted.lacksCertificateAccess else { throw admitted.privacyError }
                let isInternal = if case .client = caller { false } else { true }
                await discovery.prepare(admitted, isInternal: isInternal)
                return try await tryingPullSecrets(admitted, lookup)
            } catch {
                record(error, admitted)
                throw error
            }
        }
    }

    /// Returns the request as a client with each of the repository's pull secrets would send it. Such a request
    /// shares its downloads with the pods that have the same secret.
    private func withPullSecrets(_ admitted: AdmittedRequest) -> [AdmittedRequest] {
        guard let pullSecrets, admitted.upstream.passesCredentials, !admitted.upstream.wantsCertificate
        else { return [] }
        var seen = Set<UpstreamCredential>()
        return pullSecrets(admitted.repository).filter {
            seen.insert($0).inserted
                && !manifests.access.verifiedCredentials.isRefused($0, to: admitted.repository)
        }.map {
            AdmittedRequest(
                request: admitted.request, target: admitted.target,
                admission: Admission(user: Admission.command.user, foreignCredential: $0))
        }
    }

    /// Runs a lookup with each pull secret until one has access, and then with the caller's own rights.
    private func tryingPullSecrets<Value>(
        _ admitted: AdmittedRequest, _ lookup: (AdmittedRequest) async throws(RegistryError) -> Value
    ) async throws(RegistryError) -> Value {
        var failure: RegistryError?
        for attempt in withPullSecrets(admitted) {
            do { return try await lookup(attempt) } catch {
                if error.kind == .unauthorized || error.kind == .denied { continue }
                failure = error
                // Some registries hide a repository from an account without access.
                if error.code.kind != .notFound { break }
            }
        }
        do { return try await lookup(admitted) } catch { throw failure ?? error }
    }

    /// Finds content for a caller, or starts its download.
    func open(_ asked: RegistryRequest, as caller: Caller, options: FetchOptions = FetchOptions())
        async throws(RegistryError) -> OpenedContent
    {
        try await admitting(caller, to: asked, options: options) { admitted throws(RegistryError) in
            switch admitted.asked.endpoint {
            case .manifest(let reference):
                let (content, stale) = try await manifest(reference, admitted)
                await manifests.record(content, admitted)
                for client in withPullSecrets(admitted) {
                    await manifests.verifyCredentials(of: client, for: content.reference)
                }
                return OpenedContent(content, stale: stale)
            case .blob(let digest):
                guard case .body(let body) = try await blob(digest, admitted) else {
                    throw admitted.error(.notCached)
                }
                return OpenedContent(body, as: admitted.repository.referenceName(of: digest))
            case .tags(let page):
                let found = try await tags(page, admitted)
                return OpenedContent(SortedNames(found.entries).bytes, access: found.access)
            case .referrers(let digest, let types):
                let found = try await referrers(of: digest, types: types, admitted)
                return OpenedContent(ReferrersIndex(found.entries).bytes, access: found.access)
            case .base, .catalog: throw RegistryError.unknownEndpoint
            }
        }
    }

    func record(_ denial: AccessDenial, of repository: Repository, _ request: Request) {
        failures.note("\(repository)", status: denial.status.code, reason: denial.reason)
        audit.record(AuditEvent(.deny, "\(repository)", client: request.client, reason: denial.reason))
    }

    func record(_ error: RegistryError, _ admitted: AdmittedRequest) {
        failures.note(admitted.target.subject, status: error.status.code, reason: error.message)
        guard error.code == .denied || error.code == .unauthorized else { return }
        audit.record(
            AuditEvent(
                .deny, "\(admitted.repository)", client: admitted.request.client, reason: error.message))
    }
}
