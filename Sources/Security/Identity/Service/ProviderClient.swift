import FeatureSettings
import Support
import Upstream

import struct FoundationEssentials.Data
import class FoundationEssentials.JSONDecoder

/// What a provider gives a person who has logged in.
package struct ProviderTokens: Sendable {
    package let id: String
    /// For the UserInfo endpoint.
    package let access: String?
}

/// Makes the requests of OpenID Connect and OAuth 2 to one provider.
package struct ProviderClient: Sendable {
    package struct Discovery: Decodable, Sendable {
        var issuer: String
        var jwksUri: String
        package var authorizationEndpoint: String?
        package var tokenEndpoint: String?
        package var deviceAuthorizationEndpoint: String?
        var userinfoEndpoint: String?
        var tokenEndpointAuthMethodsSupported: [String]?
    }

    /// The fields of the responses of the token and device authorization endpoints.
    package struct Reply: Decodable, Sendable {
        package var error: String?, errorDescription: String?, idToken: String?, accessToken: String?
        package var deviceCode: String?, userCode: String?, verificationUri: String?, interval: Int?,
            expiresIn: Int?
        /// Google's name for `verificationUri`.
        package var verificationUrl: String?

        package var failure: String { ProviderClient.describe([error, errorDescription].compactMap(\.self)) }

        package var tokens: ProviderTokens {
            get throws {
                if let idToken { return ProviderTokens(id: idToken, access: accessToken) }
                let reason = accessToken == nil ? failure : "check that scopes includes openid"
                throw CommandFailure(.noPermission, "the provider returned no ID token: \(reason)")
            }
        }

        /// Whether another method of client authentication might succeed.
        fileprivate var rejectsClient: Bool {
            ["invalid_client", "invalid_request", "unauthorized_client"].contains(error ?? "")
        }
    }

    private let transport: any UpstreamTransport
    private let tls: UpstreamTLS?

    package init(_ transport: any UpstreamTransport, tls: UpstreamTLS? = nil) {
        (self.transport, self.tls) = (transport, tls)
    }

    func get(_ url: UpstreamURL, token: String? = nil, limit: Int64 = KeySet.byteLimit) async throws
        -> [UInt8]
    {
        var request = UpstreamRequest(
            url, limit: limit, authorization: token.map { .explicit(.bearer(token: $0)) } ?? .none)
        (request.tls, request.timeout) = (tls, .seconds(10))
        return try await transport.get(request).body.whole()
    }

    /// - Parameter location: the URL of the discovery document, or the one below which it is, if that is not the issuer.
    package func discover(_ issuer: String, at location: String? = nil, token: String? = nil) async throws
        -> Discovery
    {
        var url = location ?? issuer
        if !url.contains("/.well-known/") {
            url += (url.hasSuffix("/") ? "" : "/") + ".well-known/openid-configuration"
        }
        let remedy = "check issuer, or set discovery_url"
        let bytes: [UInt8]
        do { bytes = try await get(Provider.secureURL(url), token: token) } catch let failure
            as UpstreamFailure
        {
            throw CommandFailure(
                .unavailable, "cannot fetch \(url): \(failure)" + (failure.isOutage ? "" : "; \(remedy)"))
        }
        guard let found: Discovery = Self.decode(bytes) else {
            throw CommandFailure(.badData, "\(url) is not a discovery document; \(remedy)")
        }
        guard found.issuer == issuer else {
            throw CommandFailure(
                .badData,
                "\(url) names the issuer \(Self.describe([found.issuer])); if that is your provider, set issuer to it and discovery_url to this URL"
            )
        }
        return found
    }

    /// Returns the provider's reply, also if that is an OAuth error.
    ///
    /// Discovery does not tell how a particular client must send its secret, so a rejected method is followed by the next.
    package func post(
        _ fields: [String: String], to endpoint: String?, as client: String, secret: String?,
        prefersBasic: Bool
    ) async throws -> Reply {
        guard let endpoint else {
            throw CommandFailure(.unavailable, "the provider does not support this kind of login")
        }
        let named = fields.merging(["client_id": client]) { $1 }
        guard let secret else { return try await post(named, to: endpoint, login: nil) }
        let basic = UpstreamCredential.basic(user: Self.escaped(client), password: Self.escaped(secret))
        // Okta refuses a client_id beside the Authorization header, and some other providers require it.
        var methods: [(form: [String: String], login: UpstreamCredential?)] = [
            (fields, basic), (named, basic),
        ]
        methods.insert((named.merging(["client_secret": secret]) { $1 }, nil), at: prefersBasic ? 1 : 0)
        let first = try await post(methods[0].form, to: endpoint, login: methods[0].login)
        guard first.rejectsClient else { return first }
        for (form, login) in methods.dropFirst() {
            let reply = try await post(form, to: endpoint, login: login)
            // The first attempt may have used up the code.
            if !reply.rejectsClient, reply.error != "invalid_grant" { return reply }
        }
        return first
    }

    private func post(_ fields: [String: String], to endpoint: String, login: UpstreamCredential?)
        async throws -> Reply
    {
        var request = UpstreamRequest(
            try Provider.secureURL(endpoint), limit: 1 << 20, accept: ["application/json"],
            authorization: login.map { .explicit($0) } ?? .none)
        (request.method, request.tls, request.timeout) = (.form(Self.form(fields)), tls, .seconds(20))
        let bytes: [UInt8]
        do throws(UpstreamFailure) { bytes = try await transport.get(request).body.whole() } catch {
            guard case .refused(let refusal) = error else { throw error }
            if let reply: Reply = Self.decode(refusal.body), reply.error != nil { return reply }
            if error.isOutage { throw error }
            return Reply(error: "invalid_request", errorDescription: "\(error)")
        }
        guard let reply: Reply = Self.decode(bytes) else {
            throw CommandFailure(.badData, "the provider's response is not JSON")
        }
        return reply
    }

    /// Makes a provider's error code and description safe to show.
    static func describe(_ parts: [String]) -> String {
        parts.isEmpty
            ? "the response is incomplete"
            : TerminalText.line(String(parts.joined(separator: ": ").prefix(500)))
    }

    package static func form(_ fields: [String: String]) -> String {
        fields.map { "\($0)=\(escaped($1))" }.sorted().joined(separator: "&")
    }

    private static func escaped(_ text: String) -> String {
        text.utf8.map {
            ASCII.isAlphanumeric($0) || "-._~".utf8.contains($0)
                ? String(UnicodeScalar($0)) : ($0 < 16 ? "%0" : "%") + String($0, radix: 16)
        }.joined()
    }

    private static func decode<Value: Decodable>(_ bytes: [UInt8]) -> Value? {
        let decoder = JSONDecoder()
        decoder.keyDecodingStrategy = .convertFromSnakeCase
        return try? decoder.decode(Value.self, from: Data(bytes))
    }
}
