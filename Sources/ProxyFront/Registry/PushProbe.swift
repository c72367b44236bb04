import Access
import ChunkStore
import HTTPFront
import Hosting
import OCI
import OCIClient
import PullThrough
import RegistryCore
import Replication
import Support
import Upstream

/// Answers the HEAD requests with which clients decide what they can skip in a push (docs/hosting.md).
///
/// A wrong 200 makes the client skip the push and report success, while a wrong 404 only costs an upload. So
/// cached tags are not trusted, any uncertainty yields 404, and the pull policy never yields 403.
struct PushProbe: Sendable {
    let hosted: PushEndpoint
    let source: any RegistrySource
    let manifests: ManifestEndpoint
    let blobs: BlobEndpoint

    /// Returns whether a request is such a check rather than part of a pull, which must work offline.
    static func matches(_ admitted: AdmittedRequest) -> Bool {
        let request = admitted.request
        guard request.method == .head, admitted.target.reference != nil,
            admitted.upstream.hosted != nil || admitted.upstream.push != nil
        else { return false }
        if let count = containerdTypeCount(request) { return count == 1 }
        guard admitted.admission.mayPush || admitted.credential != nil else { return false }
        // Clients built on ORAS answer a Basic challenge without a token, and check only digests before a push.
        if case .manifest(.tag) = admitted.asked.endpoint, let agent = request.headers["User-Agent"],
            ["oras", "Helm/", "notation/"].contains(where: agent.hasPrefix)
        {
            return false
        }
        let isPull =
            admitted.asked.namespace != nil || request.headers["Via"] != nil || admitted.admission == .command
            || request.headers["Authorization"]?.hasPrefix("Bearer \(SessionTokenIssuer.Purpose.pull.prefix)")
                == true
        return !isPull
    }

    /// Returns whether a client is about to push a manifest to a registry for which this node accepts no
    /// pushes. If the client were told that the cache has the manifest, it would report success.
    static func isMisdirected(_ admitted: AdmittedRequest) -> Bool {
        let request = admitted.request
        guard request.method == .head, case .manifest = admitted.asked.endpoint,
            admitted.upstream.hosted == nil, admitted.upstream.push == nil
        else { return false }
        if let count = containerdTypeCount(request) { return count == 1 }
        return request.headers["Authorization"]?.hasPrefix("Bearer \(SessionTokenIssuer.Purpose.push.prefix)")
            == true
    }

    /// Counts the types before the `*/*` that ends containerd's `Accept`: one for a push, several when it
    /// resolves a name. containerd sends no credentials until challenged, so nothing else identifies its
    /// pushes.
    static func containerdTypeCount(_ request: Request) -> Int? {
        let items = request.headers.values("Accept").flatMap { $0.split(separator: ",") }
        guard items.count > 1, items.last?.drop(while: { $0 == " " }) == "*/*" else { return nil }
        return items.count - 1
    }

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
                Self.containerdTypeCount(admitted.request) == 1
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
