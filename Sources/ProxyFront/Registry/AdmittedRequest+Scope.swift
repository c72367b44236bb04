import Access
import HTTPFront
import OCI
import RegistryCore
import Support

/// Applies the scope of a site to a repository of which its rollouts have private images.
extension AdmittedRequest {
    /// The images that the site may pull; nil if the admission decides alone.
    var released: ReleasedContent? {
        admission.scope.flatMap { $0.hasPrivateContent ? $0.released : nil }
    }

    /// Returns the request with access to private content if the requested item is in the scope. A released tag is
    /// replaced with its digest in the rollout, because the tag may since have moved to an unreleased image.
    func applyingScope(_ rights: RepositoryAccess) async throws(RegistryError) -> AdmittedRequest {
        guard let released else { return self }
        let wanted: Digest?
        switch asked.endpoint {
        case .manifest(.tag(let tag)):
            if let digest = released.tags[tag] {
                try await rights.enforcePolicy(on: .image(repository, tag: tag, digest: digest))
                let pinned = RegistryRequest(
                    .manifest(.digest(digest)), path: asked.path, namespace: asked.namespace)
                return AdmittedRequest(
                    request: request, target: RegistryTarget(pinned, repository, upstream),
                    admission: admission.withinScope)
            }
            wanted = tag.subject
        case .manifest(.digest(let digest)), .blob(let digest), .referrers(let digest, _): wanted = digest
        case .tags, .base, .catalog: wanted = nil
        }
        guard let wanted else { return self }
        do {
            guard try await released.contains(wanted) else { return self }
        } catch {
            throw RegistryError(
                .serviceUnavailable, .unavailable,
                "cannot check whether \(target.subject) belongs to a rollout of the site: \(error)",
                headers: ["Retry-After": "10"])
        }
        return AdmittedRequest(request: request, target: target, admission: admission.withinScope)
    }
}
