import Access
import Support
import Upstream

/// An OIDC provider whose tokens the node accepts: one `[[access.oidc]]` table.
package struct Provider: Sendable, Equatable {
    /// The clock difference to the provider that is tolerated, in seconds.
    private static let leeway = 60.0

    /// The claims that describe a token rather than its subject. They do not become labels.
    private static let transient: Set = [
        "iss", "aud", "exp", "nbf", "iat", "jti", "nonce", "at_hash", "c_hash", "auth_time",
    ]

    package var name = ""
    package var issuer = ""
    package var audiences: [String] = []
    /// Each claim must have a value that matches one of its patterns.
    package var conditions: [String: [String]] = [:]
    package var userClaim = "sub"
    package var groupsClaim = "groups"
    /// The role of every identity; nil for none.
    package var role: AccessRole?
    /// Label patterns of the identities that have a higher role.
    package var operators: [String] = []
    package var admins: [String] = []
    /// Where the keys come from. Without any of these, they are found by discovery.
    package var keysURL: UpstreamURL?
    package var keysFile: String?
    package var getsKeysFromParent = false
    /// For requests to the provider.
    package var caFile: String?
    package var tokenFile: String?
    /// The OAuth client for `edgenode login` and the web pages; nil if people do not log in here.
    package var clientID: String?
    package var clientSecretFile: String?
    package var scopes = ["openid", "profile", "email"]

    package init() {}

    /// Checks the claims of a token whose signature is valid.
    /// - Parameter now: seconds since 1970.
    /// - Returns: the identity, and when it stops being valid.
    func identity(of token: WebToken, now: Double) throws(AccessDenial) -> (
        principal: Principal, expiry: Double
    ) {
        func refuse(_ reason: String) -> AccessDenial {
            .unauthorized(reason: "the token of \(name) is refused: \(reason)")
        }
        var claims = token.claims
        // Some providers let people enter any address.
        if claims["email_verified"]?.texts == ["false"] { claims["email"] = nil }
        guard let expiry = claims["exp"]?.number else { throw refuse("it has no expiry") }
        guard now < expiry + Self.leeway else {
            throw refuse("it has expired; get a new one, or check the node's clock")
        }
        guard now + Self.leeway > claims["nbf"]?.number ?? 0 else {
            throw refuse("it is not valid yet; check the node's clock")
        }
        guard
            claims["aud"]?.texts.contains(where: (audiences + [clientID].compactMap(\.self)).contains) == true
        else {
            throw refuse("its audience is not \((audiences.first ?? clientID ?? ""))")
        }
        if let claim = unmetCondition(values: { claims[$0]?.texts ?? [] }) {
            throw refuse("its claim \(claim) does not have a required value")
        }
        guard let user = claims[userClaim]?.text, !user.isEmpty else {
            throw refuse("it lacks the claim \(userClaim)")
        }
        let labels =
            (claims[groupsClaim]?.texts ?? []).map { "group:\(name)/\($0)" }
            + claims.filter { !Self.transient.contains($0.key) && $0.key != groupsClaim }.flatMap {
                key, value in
                value.texts.map { "claim:\(name)/\(key)=\($0)" }
            }.sorted()
        return (principal(TerminalText.line(String(user.prefix(256))), labels: labels), expiry + Self.leeway)
    }

    /// Returns the first claim whose condition a login with these labels does not meet.
    func unmetCondition(labels: [String]) -> String? {
        unmetCondition(values: { claim in
            guard !Self.transient.contains(claim) else { return nil }
            let prefix = (claim == groupsClaim ? "group:\(name)/" : "claim:\(name)/\(claim)=").utf8
            return labels.filter { $0.utf8.starts(with: prefix) }.map {
                String(decoding: $0.utf8.dropFirst(prefix.count), as: UTF8.self)
            }
        })
    }

    /// - Parameter values: returns nil for a claim that is not checked.
    private func unmetCondition(values: (String) -> [String]?) -> String? {
        conditions.filter { claim, patterns in
            guard let values = values(claim) else { return false }
            return !patterns.contains { values.contains(where: TextPattern($0).matches) }
        }.keys.min()
    }

    /// - Parameter labels: those of the groups and claims.
    func principal(_ user: String, labels: [String]) -> Principal {
        let labels = ["oidc:\(name)"] + labels
        func isAmong(_ patterns: [String]) -> Bool {
            patterns.contains { labels.contains(where: TextPattern($0).matches) }
        }
        let role = isAmong(admins) ? .admin : isAmong(operators) ? max(.operator, role ?? .viewer) : role
        return Principal(external: "\(name)/\(user)", role: role, labels: labels)
    }
}
