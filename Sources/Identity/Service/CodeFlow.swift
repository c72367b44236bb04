import Gossip
import HTTPFront
import Support

/// One login by the authorization code flow with PKCE (RFC 7636).
package struct CodeFlow: Sendable {
    /// The PKCE verifier, from which the state is derived too.
    package let secret: String
    private let client: String
    private let redirect: String

    package init(client: String, redirect: String, secret: String? = nil) {
        (self.client, self.redirect, self.secret) = (
            client, redirect, secret ?? Base64URL.encode(Blake2b.random(32))
        )
    }

    private var state: String { Base64URL.encode(Digest(of: "state \(secret)".utf8).bytes) }

    /// Returns the page to which the browser is sent.
    package func start(at discovery: ProviderClient.Discovery, scopes: [String]) throws -> String {
        let endpoint = "\(try ProviderClient.url(discovery.authorizationEndpoint ?? ""))"
        let fields = [
            "response_type": "code", "client_id": client, "redirect_uri": redirect,
            "scope": scopes.joined(separator: " "), "state": state,
            "code_challenge": Base64URL.encode(Digest(of: secret.utf8).bytes),
            "code_challenge_method": "S256",
        ]
        return endpoint + (endpoint.contains("?") ? "&" : "?") + ProviderClient.form(fields)
    }

    package func isReply(_ query: String?) -> Bool { QueryFields(query).values("state") == [state] }

    /// Exchanges the code with which the browser has returned for an ID token.
    package func finish(
        _ query: String?, at discovery: ProviderClient.Discovery, by provider: ProviderClient,
        clientSecret: String?
    ) async throws -> String {
        let fields = QueryFields(query)
        guard isReply(query), let code = fields.values("code").first else {
            throw CommandFailure(
                .noPermission,
                "the login failed: \(QuotedText(fields.values("error").first ?? "it was not started here")); try again"
            )
        }
        let form = [
            "grant_type": "authorization_code", "code": code, "redirect_uri": redirect,
            "code_verifier": secret,
        ]
        return try await provider.post(form, to: discovery.tokenEndpoint, as: client, secret: clientSecret)
            .token
    }
}

extension ProviderClient.Reply {
    package var token: String {
        get throws {
            if let idToken { return idToken }
            throw CommandFailure(
                .noPermission,
                "the provider returned no ID token: \(QuotedText(errorDescription ?? error ?? "the scope openid is needed"))"
            )
        }
    }
}
