import ChunkStore
import HTTPFront
import OCI
import Routing
import Support
import Synchronization

/// A resolved request target: the endpoint, the repository, its registry and the reference name, with the
/// cached labels of the last response.
package final class RegistryTarget: Sendable {
    /// The headers and log text for a digest.
    package struct DigestLabels: Sendable {
        package let digest: Digest
        package let type: String?
        /// The digest as text, for the audit log.
        package let name: String
        package let access: Visibility
        /// Whether every client would get this response.
        package let isShared: Bool
        /// The headers of a complete, fresh response.
        package let headers: Headers
    }

    package let asked: RegistryRequest
    package let repository: Repository
    package let upstream: RegistryUpstream
    /// Set only for manifests and blobs.
    package let reference: ReferenceName?
    /// The name used in logs and errors.
    package let subject: String
    private let last = Mutex<DigestLabels?>(nil)

    package init(_ asked: RegistryRequest, _ repository: Repository, _ upstream: RegistryUpstream) {
        (self.asked, self.repository, self.upstream) = (asked, repository, upstream)
        switch asked.endpoint {
        case .manifest(let reference):
            self.reference = repository.referenceName(of: reference)
            let name = reference.description
            subject = "\(repository)\(name.contains(":") ? "@" : ":")\(name)"
        case .blob(let digest):
            reference = repository.referenceName(of: digest)
            subject = "\(repository)@\(digest)"
        case .referrers(let digest, _): (reference, subject) = (nil, "\(repository)@\(digest)")
        case .base, .catalog, .tags: (reference, subject) = (nil, "\(repository)")
        }
    }

    /// The registry as the client named it, or else the resolved registry.
    package var namespace: String { asked.namespace ?? repository.registry.text }

    /// Returns the labels of an object served under this target.
    package func labels(_ digest: Digest, type: String?, _ access: Visibility, isShared: Bool) -> DigestLabels
    {
        if let last = last.withLock({ $0 }), last.digest == digest, last.type == type,
            last.access == access, last.isShared == isShared
        {
            return last
        }
        var headers = RegistryResponses.headers(digest, type: type)
        headers.tell(access)
        if !isShared { headers.markPrivate() }
        RegistryResponses.finish(&headers, namespace: namespace)
        let labels = DigestLabels(
            digest: digest, type: type, name: "\(digest)", access: access, isShared: isShared,
            headers: headers)
        last.withLock { $0 = labels }
        return labels
    }
}
