import FeatureSettings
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
            client, redirect, secret ?? Self.newVerifier()
        )
    }

    package static func newVerifier() -> String { Base64URL.encode(Blake2b.random(32)) }

    /// Returns the fields of an authorization request with the PKCE challenge for `verifier`.
    package static func request(scopes: [String], verifier: String) -> [String: String] {
        [
            "scope": scopes.joined(separator: " "), "code_challenge_method": "S256",
            "code_challenge": Base64URL.encode(Digest(of: verifier.utf8).bytes),
        ]
    }

    private var state: String { Base64URL.encode(Digest(of: "state \(secret)".utf8).bytes) }

    /// PKCE already binds the code to this login, but some providers require a nonce too.
    private var nonce: String { Base64URL.encode(Digest(of: "nonce \(secret)".utf8).bytes) }

    /// Returns the page to which the browser is sent.
    package func start(at discovery: ProviderClient.Discovery, scopes: [String]) throws -> String {
        let endpoint = "\(try Provider.secureURL(discovery.authorizationEndpoint ?? ""))"
        let fields = Self.request(scopes: scopes, verifier: secret).merging([
            "response_type": "code", "client_id": client, "redirect_uri": redirect, "state": state,
            "nonce": nonce,
        ]) { $1 }
        return endpoint + (endpoint.contains("?") ? "&" : "?") + ProviderClient.form(fields)
    }

    package func isReply(_ query: String?) -> Bool { QueryFields(query).values("state") == [state] }

    /// Exchanges the code with which the browser has returned for tokens.
    package func finish(
        _ query: String?, at discovery: ProviderClient.Discovery, by provider: ProviderClient,
        clientSecret: String?
    ) async throws -> ProviderTokens {
        let fields = QueryFields(query)
        guard isReply(query), let code = fields.values("code").first else {
            let error = fields.values("error") + QueryFields(query, isForm: true).values("error_description")
            let reason = isReply(query) ? ProviderClient.describe(error) : "it was not started here"
            throw CommandFailure(.noPermission, "the login failed: \(reason); try again")
        }
        let form = [
            "grant_type": "authorization_code", "code": code, "redirect_uri": redirect,
            "code_verifier": secret,
        ]
        let methods = discovery.tokenEndpointAuthMethodsSupported
        let tokens = try await provider.post(
            form, to: discovery.tokenEndpoint, as: client, secret: clientSecret,
            prefersBasic: methods?.contains("client_secret_basic") ?? true
        ).tokens
        if let returned = WebToken(tokens.id)?.parseClaims()?["nonce"]?.text, returned != nonce {
            throw CommandFailure(.noPermission, "the ID token belongs to another login; try again")
        }
        return tokens
    }
}
