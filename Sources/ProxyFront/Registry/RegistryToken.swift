import Access
import HTTPFront
import RegistryCore

/// The token service of the registry (distribution project, "Token Authentication Specification").
///
/// docker, podman and skopeo send credentials only if `/v2/` challenges them. After a Basic challenge, a
/// docker without credentials cannot pull at all, but it does request a token anonymously.
enum RegistryToken {
    static let path = "/v2/token"
    static let service = "edgenode"

    /// The purpose of a token request.
    enum Scopes {
        /// No scope, as sent by `docker login` and similar commands.
        case login
        /// Only pulls from repositories.
        case pull
        case push
        case other

        var purpose: SessionTokenIssuer.Purpose? {
            switch self {
            case .pull: .pull
            case .push: .push
            case .login, .other: nil
            }
        }

        init(of request: Request) {
            let fields = request.query.flatMap { try? RegistryRequest.all(of: $0) }
            // Clients join several scopes with spaces, which a query may encode as `+`.
            let scopes = (fields ?? []).filter { $0.0 == "scope" }
                .flatMap { $0.1.split { $0 == " " || $0 == "+" } }
            if scopes.isEmpty {
                self = fields == nil && request.query != nil ? .other : .login
            } else if scopes.contains(where: { $0.split(separator: ":").last?.contains("push") == true }) {
                self = .push
            } else {
                self = scopes.allSatisfy { $0.hasSuffix(":pull") } ? .pull : .other
            }
        }
    }

    private struct Wire: Encodable {
        let token: String
        /// The same token under its OAuth 2.0 name, which some clients read.
        let accessToken: String
        let lifetime: Int64

        enum CodingKeys: String, CodingKey {
            case token
            case accessToken = "access_token"
            case lifetime = "expires_in"
        }
    }

    /// Points a 401's challenge at this service. If the request does not reveal the node's address, the
    /// challenge stays Basic.
    static func offer(_ headers: inout Headers, to request: Request) {
        guard headers["WWW-Authenticate"] != nil, let address = request.ownAddress else { return }
        headers["WWW-Authenticate"] = "Bearer realm=\"\(address)\(path)\",service=\"\(service)\""
    }

    static func answer(_ token: Result<String, AccessDenial>) -> Response {
        switch token {
        case .success(let token):
            RegistryResponses.json(
                Wire(token: token, accessToken: token, lifetime: SessionTokenIssuer.lifetime),
                headers: ["Cache-Control": "no-store"])
        case .failure(let refusal): RegistryError(refusal).response
        }
    }
}
