import Access
import ChunkStore
import HTTPFront
import OCI
import OCIClient
import ProxyFront
import PullThrough
import RegistryCore
import Replication
import Support
import Upstream

/// Answers the HEAD requests with which clients decide what they can skip in a push (docs/hosting/hosting.md).
///
/// A wrong 200 makes the client skip the push and report success, while a wrong 404 only costs an upload. So
/// cached tags are not trusted, any uncertainty yields 404, and the pull policy never yields 403.
struct ProbeEndpoint: Sendable {
    let hosted: PushEndpoint
    let source: any RegistrySource
    let manifests: ManifestEndpoint
    let blobs: BlobEndpoint

    func answer(_ admitted: AdmittedRequest) async throws(RegistryError) -> Response {
        let admission = admitted.admission
        if admitted.credential == nil,
            let refusal = admission.refusal(of: .push, on: .repository(admitted.repository), admitted.request)
        {
            // The push would fail anyway. containerd logs in when it gets this.
            throw RegistryError(refusal)
        }
        switch admitted.asked.endpoint {
        case .manifest(let reference): return try await manifest(reference, admitted)
        case .blob(let digest):
            guard admitted.upstream.hosted == nil else {
                return blobs.serve(try await hosted.blob(digest, admitted), digest, admitted)
            }
            guard !admitted.upstream.wantsCertificate || admission.includesPrivate else {
                throw missing(.blobUnknown, admitted)
            }
            do throws(RegistryError) {
                return blobs.serve(try await blobs.lookUp(digest, admitted), digest, admitted)
            } catch {
                throw admission.mayPush ? missing(.blobUnknown, admitted) : error
            }
        case .base, .catalog, .tags, .referrers: throw .unknownEndpoint
        }
    }

    private func manifest(
        _ reference: ManifestReference, _ admitted: AdmittedRequest
    ) async throws(RegistryError) -> Response {
        let name = admitted.repository.referenceName(of: reference)
        var expected: Digest?
        if let registry = admitted.upstream.hosted {
            // Another replica may have moved the tag a moment ago.
            if hosted.content.isShared(registry), case .tag = reference,
                PushProbe.containerdTypeCount(admitted.request) == 1
            {
                throw missing(.manifestUnknown, admitted)
            }
        } else {
            guard let queued = await hosted.pushes.latest(name) else {
                return try await askRegistry(reference, admitted)
            }
            guard !queued.isRefused else { throw missing(.manifestUnknown, admitted) }
            expected = queued.digest
        }
        guard let stored = await hosted.manifestStore.manifest(name),
            admitted.admission.includes(stored.reference.access),
            expected.map({ $0 == stored.reference.digest })
                ?? stored.reference.isPushed(to: admitted.repository.registry)
        else { throw missing(.manifestUnknown, admitted) }
        try checkPolicy(reference, stored.reference.digest, admitted)
        return await manifests.serve(stored, admitted)
    }

    /// Hides the digest of a denied tag: rules on tags do not apply to a pull by digest, which could follow. A tag
    /// on which a webhook has not decided yet counts as denied.
    private func checkPolicy(
        _ reference: ManifestReference, _ digest: Digest, _ admitted: AdmittedRequest
    ) throws(RegistryError) {
        guard case .tag(let tag) = reference,
            !hosted.rights.isAllowedNow(.image(admitted.repository, tag: tag, digest: digest))
        else { return }
        throw missing(.manifestUnknown, admitted)
    }

    private func askRegistry(
        _ reference: ManifestReference, _ admitted: AdmittedRequest
    ) async throws(RegistryError) -> Response {
        let repository = admitted.repository
        // A parent would answer from its cache.
        guard admitted.upstream.parents.isEmpty, source.isAsked(repository.registry) else {
            throw missing(.manifestUnknown, admitted)
        }
        let identity: UpstreamIdentity =
            admitted.admission.includesPrivate ? .node : admitted.credential.map { .client($0) } ?? .anonymous
        let metadata: ManifestMetadata
        do throws(UpstreamFailure) {
            metadata = try await source.head(reference, of: repository, accept: [], as: identity)
        } catch {
            let isWrongLogin = !admitted.admission.mayPush && FetchFailure.upstream(error).needsAuthentication
            throw isWrongLogin ? admitted.privacyError : missing(.manifestUnknown, admitted)
        }
        // Pushes go to the first endpoint; the others may be mirrors that lag.
        let origin = hosted.pushes.connection(repository.registry)?.endpoints.first?.upstream.name
        guard let digest = metadata.digest, let size = metadata.size, metadata.origin == origin else {
            throw missing(.manifestUnknown, admitted)
        }
        try checkPolicy(reference, digest, admitted)
        var headers = RegistryResponses.headers(digest, type: metadata.mediaType)
        headers.add("Content-Length", String(size))
        headers.add("Cache-Control", "no-store")
        return admitted.given(
            Response(status: .ok, headers: headers, body: .none, servedFrom: .upstream), as: metadata.access)
    }

    private func missing(_ code: RegistryError.Code, _ admitted: AdmittedRequest) -> RegistryError {
        RegistryError(
            .notFound, code,
            "this node cannot confirm that the registry already has \(admitted.target.subject), "
                + "so a push must upload it")
    }
}
