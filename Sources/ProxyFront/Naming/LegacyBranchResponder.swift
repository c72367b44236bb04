import HTTPFront
import OCI
import Routing
import Upstream

/// Corrects requests from child nodes that mistake a registry of this node for a Docker Hub namespace.
/// Releases up to f94722c8 do this, as do nodes that have not learned a new name yet. They request
/// `site/app?ns=docker.io` and get `site/app`.
///
/// A child that knows the name and does mean Docker Hub requests `docker.io/site/app`. Mirror clients send no
/// `Via` that names a node.
package struct LegacyBranchResponder: Responder {
    private static let field = "ns=docker.io"

    private let inner: any Responder
    private let names: ShortNames

    /// Returns nil if the node has no registry that could be mistaken for a namespace.
    package init?(_ inner: any Responder, directory: RegistryDirectory) {
        guard !directory.shortNames.isEmpty else { return nil }
        (self.inner, names) = (inner, directory.shortNames)
    }

    package func takesUpload(_ method: HTTPMethod, _ target: String) -> Bool {
        inner.takesUpload(method, target)
    }

    package func respond(to request: Request) -> Answer {
        guard let query = request.query, let via = request.headers["Via"],
            !RequestChain(via: via).hops.isEmpty, namesOwnRegistry(request.target)
        else { return inner.respond(to: request) }
        let fields = query.split(separator: "&")
        let others = fields.filter { $0 != Self.field }
        guard others.count < fields.count else { return inner.respond(to: request) }
        var corrected = request
        corrected.query = others.isEmpty ? nil : others.joined(separator: "&")
        switch inner.respond(to: corrected) {
        case .now(let response): return .now(Self.relabelled(response))
        case .later(let make): return .later { Self.relabelled(await make()) }
        }
    }

    private func namesOwnRegistry(_ target: String) -> Bool {
        // v2, the registry, at least one segment of the repository, and two of the endpoint.
        let segments = target.split(separator: "/")
        return segments.count >= 5 && segments[1] != ShortNames.library && names.contains(segments[1])
    }

    /// The child rejects a response that names a different registry than it requested.
    private static func relabelled(_ response: Response) -> Response {
        var response = response
        response.headers["OCI-Namespace"] = RegistryHost.dockerHub.text
        response.reuse = nil
        return response
    }
}
