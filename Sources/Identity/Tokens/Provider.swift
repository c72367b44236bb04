import Access
import Support
import Upstream

/// An OIDC provider whose tokens the node accepts: one `[[access.oidc]]` table.
package struct Provider: Sendable, Equatable {
    /// The clock difference to the provider that is tolerated, in seconds.
    private static let leeway = 60.0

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
        let claims = token.claims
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
        for (claim, patterns) in conditions.sorted(by: { $0.key < $1.key }) {
            let values = claims[claim]?.texts ?? []
            guard patterns.contains(where: { values.contains(where: TextPattern($0).matches) }) else {
                throw refuse("its claim \(claim) does not have a required value")
            }
        }
        guard let user = claims[userClaim]?.text, !user.isEmpty else {
            throw refuse("it lacks the claim \(userClaim)")
        }
        let transient: Set = [
            "iss", "aud", "exp", "nbf", "iat", "jti", "nonce", "at_hash", "c_hash", "auth_time", groupsClaim,
        ]
        let labels =
            (claims[groupsClaim]?.texts ?? []).map { "group:\(name)/\($0)" }
            + claims.filter { !transient.contains($0.key) }.flatMap { key, value in
                value.texts.map { "claim:\(name)/\(key)=\($0)" }
            }.sorted()
        return (principal(TerminalText.line(String(user.prefix(256))), labels: labels), expiry + Self.leeway)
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
