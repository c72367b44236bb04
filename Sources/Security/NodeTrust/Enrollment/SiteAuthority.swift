/// The head office's record of a site's CA (docs/fleet/sites.md).
package struct SiteAuthority: Codable, Sendable, Equatable {
    /// Who has the key of the CA that the site's clients trust.
    package enum Kind: String, Codable, Sendable, CaseIterable {
        /// Only the head office, which issues the nodes' certificates.
        case headOffice = "head-office"
        /// Every node of the site, as in release 0.4.0.
        case shared
    }

    package var kind: Kind
    /// The seed of the head office's key for the site: 32 bytes in base64url. It is never sent to the site.
    package var secret: String

    package init(_ kind: Kind, secret: String) { (self.kind, self.secret) = (kind, secret) }
}
