import Access
import Certificates
import FeatureSettings
import Glibc
import Gossip
import Logging
import Support

/// The response of `POST /api/v1/login`.
package struct LoginGrant: Codable, Sendable {
    package var token: String
    package var user: String
    /// Seconds since 1970.
    package var expires: Int64
    /// Nil if the provider has not reported them.
    package var groups: [String]?
    package var warning: String?
}

extension LoginGrant {
    /// Wraps a token that was not issued by a login, and whose expiry is unknown.
    package init(existing token: String) { self.init(token: token, user: "", expires: .max) }

    /// Whether a logout can revoke the token.
    package var isRevocable: Bool { expires != .max }
}

/// Exchanges a person's tokens from a provider for a login token or a cookie.
struct LoginIssuer {
    enum Kind { case token, cookie }

    let service: IdentityService

    func exchange(_ tokens: ProviderTokens, for kind: Kind) async throws(AccessDenial) -> LoginGrant {
        guard let token = WebToken(tokens.id), let key = service.links?.key else {
            throw .unauthorized(reason: "an ID token of at most 16 KiB is required")
        }
        await service.fetchMissingKey(of: token)
        let (signed, providers) = try service.authenticate(token)
        var denial: AccessDenial?
        // The short-lived token of a workload or another application must not become a long-lived one.
        for provider in providers where provider.isForClient(signed) {
            _ = try provider.expiry(of: signed, now: Double(time(nil)))
            let (claims, warning) = await complete(signed, accessToken: tokens.access, at: provider)
            let identity: (user: String, labels: [String])
            do throws(AccessDenial) { identity = try provider.identity(of: claims) } catch {
                denial = .unauthorized(reason: error.reason + (warning.map { "; \($0)" } ?? ""))
                continue
            }
            let user = identity.user
            var labels = identity.labels
            let groups = labels.values(after: provider.groupPrefix)
            // For a cookie, the node has obtained both tokens itself. Otherwise only at_hash links them.
            let areFromUserInfo = signed[provider.groupsClaim] == nil && claims[provider.groupsClaim] != nil
            if kind == .token, areFromUserInfo, signed["at_hash"]?.text == nil {
                labels.append(provider.partialGroupsLabel)
            }
            _ = try provider.principal(user, labels: labels, rulePatterns: service.rulePatterns)
            let (now, longest) = (Int64(time(nil)), service.settings.loginLifetime)
            let lifetime = kind == .cookie ? min(BrowserSession.lifetime, longest) : longest
            let login = LoginToken(
                id: Base64URL.encode(Blake2b.random(12)), provider: provider.name, issuer: provider.issuer,
                user: user, labels: labels, issued: now, expires: now + lifetime.components.seconds)
            guard let encoded = kind == .cookie ? cookie(login, key) : text(of: login, provider, key) else {
                throw .forbidden(
                    reason: "the login has too many groups and claims; let the provider send fewer")
            }
            service.logins.users.record(login)
            await service.logins.users.save()
            return LoginGrant(
                token: encoded, user: login.name, expires: login.expires,
                groups: provider.knowsGroups(labels: identity.labels) ? groups : nil,
                warning: warning)
        }
        if let denial { throw denial }
        _ = try service.verify(token, tokens.id)
        throw .forbidden(reason: "only tokens that were issued to a provider's client_id can be exchanged")
    }

    /// Adds the claims of the UserInfo endpoint if the ID token lacks one that the table needs.
    private func complete(_ claims: Claims, accessToken: String?, at provider: Provider)
        async -> (Claims, warning: String?)
    {
        let needed = [provider.groupsClaim, provider.userClaim] + Array(provider.conditions.keys)
        guard let accessToken, needed.contains(where: { claims[$0] == nil }) else { return (claims, nil) }
        do {
            // With the access token of another application, the provider may report other groups.
            guard Self.matches(accessToken, hash: claims["at_hash"]?.text),
                accessToken.utf8.allSatisfy({ $0 > 0x20 && $0 < 0x7f })
            else { throw CommandFailure(.badData, "the access token does not belong to the ID token") }
            let client = try await service.client(for: provider)
            guard
                let endpoint = try await client.discover(provider.issuer, at: provider.discoveryURL)
                    .userinfoEndpoint
            else { return (claims, nil) }
            let response = try await client.get(
                Provider.secureURL(endpoint), token: accessToken, limit: 64 << 10)
            guard let userInfo = Claims(parsing: response), let subject = userInfo["sub"]?.texts,
                subject == claims["sub"]?.texts
            else {
                throw CommandFailure(.badData, "the response is not a JSON object with the ID token's sub")
            }
            var completed = claims
            completed.complete(with: userInfo)
            return (completed, nil)
        } catch {
            let warning =
                "failed to get groups and claims from the UserInfo endpoint of \(provider.name): \(error)"
            service.logger.warning("\(warning)")
            return (claims, warning)
        }
    }

    /// Checks `at_hash`, if there is one. Any SHA-2 function counts, because OpenID Connect names none for EdDSA.
    private static func matches(_ accessToken: String, hash: String?) -> Bool {
        guard let hash else { return true }
        let functions: [PublicKey.Hash] = [.sha256, .sha384, .sha512]
        return functions.contains { function in
            guard let sum = function.digest(of: Array(accessToken.utf8)) else { return false }
            return hash.hasPrefix(Base64URL.encode(Array(sum.prefix(sum.count / 2))))
        }
    }

    /// Uses format 1 if nodes of version 0.3.0 handle the login correctly. They take unknown groups for none.
    private func text(of login: LoginToken, _ provider: Provider, _ key: NodeKey) -> String? {
        let evadesDenial =
            !provider.knowsGroups(labels: login.labels)
            && service.denialPatterns.contains { $0.mayMatch(prefix: provider.groupPrefix) }
        let unpacked = LoginToken.prefix + Base64URL.encode(login.signed(by: key))
        if unpacked.utf8.count <= LoginToken.unpackedByteLimit, !evadesDenial,
            provider.omittedClaims(labels: login.labels).isEmpty
        {
            return unpacked
        }
        let packed = LoginToken.prefix + Base64URL.encode(PackedLogin(login).signed(by: key))
        return packed.utf8.count <= LoginToken.byteLimit ? packed : nil
    }

    /// Prefers complete labels, with which the session outlasts a change of the rules.
    private func cookie(_ login: LoginToken, _ key: NodeKey) -> String? {
        [BrowserSession(login), BrowserSession(login, reducedTo: service.labelPatterns)]
            .map { BrowserSession.prefix + Base64URL.encode($0.signed(by: key)) }
            .first { $0.utf8.count <= BrowserSession.byteLimit }
    }
}
