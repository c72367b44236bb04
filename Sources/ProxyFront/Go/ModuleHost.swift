import GoModule
import GoProxyCore
import HTTPFront

/// What hosting adds to the module proxy of one configuration. A hit on the event loop does not call it.
package protocol ModuleHost: AnyObject, Sendable {
    /// Answers a PUT.
    func publish(_ request: Request, at front: GoModuleResponder) -> Answer
    /// Fetches the replicas that a request for a hosted module needs and that this node lacks.
    /// - Returns: the error if the version exists but its files cannot be fetched.
    func fetch(_ resource: GoResource) async -> GoProxyError?
    /// Returns the published versions. The store's index lists a version only after its files have arrived.
    func versions(of module: ModulePath) -> [ModuleVersion]
    /// Whether a version was published and has been removed since.
    func isRemoved(_ module: ModuleIdentity) -> Bool
}
