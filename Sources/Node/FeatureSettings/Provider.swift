import Access
import Support
import Upstream

/// An OIDC provider whose tokens the node accepts: one `[[access.oidc]]` table.
package struct Provider: Sendable, Equatable {
    package var name = ""
    package var issuer = ""
    package var audiences: [String] = []
    /// Each claim must have a value that matches one of its patterns.
    package var conditions: [String: [String]] = [:]
    package var userClaim = "sub"
    package var groupsClaim = "groups"
    /// Whether a token without the groups claim proves that its subject is in no group.
    package var alwaysSendsGroups = false
    /// The role of every identity; nil for none.
    package var role: AccessRole?
    /// Label patterns of the identities that have a higher role.
    package var operators: [String] = []
    package var admins: [String] = []
    /// The discovery document, if it is not below the issuer.
    package var discoveryURL: String?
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

    /// - Throws: unless the URL is https or on this machine, since anyone on the path could otherwise replace the keys.
    package static func secureURL(_ text: String) throws -> UpstreamURL {
        let url = try UpstreamURL(parsing: text)
        guard url.origin.scheme == .https || url.origin.isLoopback else {
            throw CommandFailure(.configuration, "\(url.origin) must use https")
        }
        return url
    }
}
