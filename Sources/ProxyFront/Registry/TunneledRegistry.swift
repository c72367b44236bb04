import Access
import HTTPFront
import RegistryCore

/// Serves the requests of a client that believes that it is talking to a registry itself. Only pulls are served
/// (docs/clients.md).
package struct TunneledRegistry: Sendable {
    private let name: String
    private let isHeadOffice: Bool
    private let node: any Responder
    private let access: any AccessControl

    /// - Parameters:
    ///   - name: the registry as it appears in image names.
    ///   - isHeadOffice: whether paths mean the same there as on this node, where they can start with a registry.
    ///   - node: the responder of the client listener, with its access checks and limits.
    package init(name: String, isHeadOffice: Bool, node: any Responder, access: any AccessControl) {
        self.name = name
        self.isHeadOffice = isHeadOffice
        self.node = node
        self.access = access
    }

    package func respond(to request: Request) -> Answer {
        guard request.target.hasPrefix("/v2/") else { return .now(RegistryError.unknownEndpoint.response) }
        let scopes = request.target == RegistryToken.path ? RegistryToken.Scopes(of: request) : nil
        guard request.method == .get || request.method == .head, scopes != .push else {
            return refusal(.methodNotAllowed, .unsupported, "it accepts no pushes; push from another machine")
        }
        // The node would check an unknown password at the registries in `access.login_registries`.
        if scopes == .login || request.target == "/v2/", request.bringsCredentials,
            case .now(.success(let admission)) = access.admit(request, to: .registry),
            admission.foreignCredential != nil
        {
            return refusal(
                .forbidden, .denied,
                "it cannot check that registry's passwords; pull without a login, or log in as a user of the node"
            )
        }
        var request = request
        let fields = (request.query ?? "").split(separator: "&").filter { !$0.hasPrefix("ns=") }
        let query = (fields + (isHeadOffice ? [] : ["ns=\(name)"])).joined(separator: "&")
        request.query = query.isEmpty ? nil : query
        return node.respond(to: request)
    }

    private func refusal(_ status: Status, _ code: RegistryError.Code, _ reason: String) -> Answer {
        let message = "the site's edgenode answers for \(name) on this machine, and \(reason)"
        return .now(RegistryError(status, code, message, headers: ["Allow": "GET, HEAD"]).response)
    }
}
