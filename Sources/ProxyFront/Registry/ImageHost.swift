import Access
import HTTPFront
import OCI
import PullThrough
import RegistryCore
import Routing
import StatusReport
import Support

/// What hosting adds to the registry of one configuration. Without it, the registry is a read-only mirror.
package protocol ImageHost: AnyObject, QueuedPushes {
    /// The undelivered pushes of each upstream registry, by name.
    var pushes: [String: NodeStatus.Registry.Pushes] { get }
    /// Delivers queued pushes until the task is cancelled.
    func deliverPushes() async
    /// Whether a repository is hosted here and all its manifests have been deleted.
    func isEmptied(_ repository: Repository) -> Bool
    /// Returns nil if no registry of the directory accepts pushes.
    /// - Parameter pushers: the credentials that an upstream registry has confirmed for pushing.
    func endpoint(
        directory: RegistryDirectory, manifestStore: ManifestStore, rights: RepositoryAccess,
        pushers: VerifiedCredentialCache
    ) -> (any HostedEndpoint)?
}

/// Handles the registries that accept pushes. A hit on the event loop does not call it.
package protocol HostedEndpoint: AnyObject, Sendable {
    /// Answers a request that modifies a repository or queries an upload.
    func respond(to request: Request, at front: RegistryResponder) -> Answer
    /// Returns the repository name in such a request, or nil if the request is invalid.
    func target(of request: Request) -> (path: String, namespace: String?)?
    /// Answers a request that `PushProbe` matches.
    func answer(probe admitted: AdmittedRequest, at front: RegistryResponder) async throws(RegistryError)
        -> Response

    /// Waits until the hosted repositories can be read.
    func waitUntilReady() async
    func lookUp(_ reference: ManifestReference, _ admitted: AdmittedRequest) async throws(RegistryError)
        -> NamedContent
    /// Finds a blob on this node or on a replica, without consulting the policy.
    func blob(_ digest: Digest, _ admitted: AdmittedRequest) async throws(RegistryError) -> BlobEndpoint.Found
    func tags(_ page: Pagination, _ admitted: AdmittedRequest) async throws(RegistryError)
        -> ListEndpoint.Found<String>
    /// - Parameter byteLimit: the page ends once its annotations reach this size.
    func referrers(
        of digest: Digest, types: [String], after last: String?, byteLimit: Int, _ admitted: AdmittedRequest
    ) async throws(RegistryError) -> ListEndpoint.Found<Descriptor>
    /// Adds `NodeHeaders.tagTime` if the reference is a tag.
    func addTagTime(of reference: ManifestReference, _ admitted: AdmittedRequest, to headers: inout Headers)
}
