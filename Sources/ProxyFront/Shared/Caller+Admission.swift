import Access
import HTTPFront
import OCI
import Prefetch

extension Caller {
    func admission(to resource: AccessResource, by access: any AccessControl) async -> Result<
        Admission, AccessDenial
    > {
        guard case .client(let request) = self else { return .success(.command) }
        return await access.admit(request, to: resource).verdict()
    }

    /// Returns the client's identity and the options for whole content, in the form in which lookups read them.
    func context(_ options: FetchOptions = FetchOptions()) -> Request {
        var context =
            switch self {
            case .node: Request(target: "", headers: ["Accept": MediaType.manifests.joined(separator: ", ")])
            case .client(let request): request
            }
        context.method = .get
        context.headers.remove("Range")
        for (name, value) in options.headers { context.headers[name] = value }
        return context
    }
}
