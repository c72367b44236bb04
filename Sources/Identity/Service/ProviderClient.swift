import Support
import Upstream

import struct FoundationEssentials.Data
import class FoundationEssentials.JSONDecoder

/// Makes the requests of OpenID Connect and OAuth 2 to one provider.
package struct ProviderClient: Sendable {
    package struct Discovery: Decodable, Sendable {
        var issuer: String
        var jwksUri: String
        package var authorizationEndpoint: String?
        package var tokenEndpoint: String?
        package var deviceAuthorizationEndpoint: String?
    }

    /// The fields of the responses of the token and device authorization endpoints.
    package struct Reply: Decodable, Sendable {
        package var error: String?, errorDescription: String?, idToken: String?
        package var deviceCode: String?, userCode: String?, verificationUri: String?, interval: Int?,
            expiresIn: Int?
    }

    private let transport: any UpstreamTransport
    private let tls: UpstreamTLS?

    package init(_ transport: any UpstreamTransport, tls: UpstreamTLS? = nil) {
        (self.transport, self.tls) = (transport, tls)
    }

    /// - Throws: unless the URL is https or on this machine, since anyone on the path could otherwise replace the keys.
    package static func url(_ text: String) throws -> UpstreamURL {
        let url = try UpstreamURL(parsing: text)
        guard url.origin.scheme == .https || url.origin.isLoopback else {
            throw CommandFailure(.configuration, "\(url.origin) must use https")
        }
        return url
    }

    func get(_ url: UpstreamURL, token: String? = nil) async throws -> [UInt8] {
        var request = UpstreamRequest(
            url, limit: KeySet.byteLimit, authorization: token.map { .explicit(.bearer(token: $0)) } ?? .none)
        (request.tls, request.timeout) = (tls, .seconds(10))
        return try await transport.get(request).body.whole()
    }

    package func discover(_ issuer: String, token: String? = nil) async throws -> Discovery {
        let bytes = try await get(
            Self.url((issuer.hasSuffix("/") ? issuer : issuer + "/") + ".well-known/openid-configuration"),
            token: token)
        guard let found: Discovery = Self.decode(bytes), found.issuer == issuer else {
            throw CommandFailure(
                .badData, "\(issuer) has no discovery document that names exactly this issuer")
        }
        return found
    }

    /// Returns the provider's reply, also if that is an OAuth error.
    package func post(
        _ fields: [String: String], to endpoint: String?, as client: String, secret: String? = nil
    ) async throws -> Reply {
        guard let endpoint else {
            throw CommandFailure(.unavailable, "the provider does not support this kind of login")
        }
        let login = secret.map {
            UpstreamCredential.basic(user: Self.escaped(client), password: Self.escaped($0))
        }
        var request = UpstreamRequest(
            try Self.url(endpoint), limit: 1 << 20, accept: ["application/json"],
            authorization: login.map { .explicit($0) } ?? .none)
        (request.method, request.tls, request.timeout) = (
            .form(Self.form(fields.merging(["client_id": client]) { $1 })), tls, .seconds(20)
        )
        let bytes: [UInt8]
        do throws(UpstreamFailure) { bytes = try await transport.get(request).body.whole() } catch {
            guard case .refused(let refusal) = error else { throw error }
            bytes = refusal.body
        }
        guard let reply: Reply = Self.decode(bytes) else {
            throw CommandFailure(.badData, "the provider's response is not JSON")
        }
        return reply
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
