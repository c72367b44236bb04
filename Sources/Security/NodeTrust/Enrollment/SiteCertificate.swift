/// A server certificate that the head office has issued to a site's node (Sources/Fleet/wire-formats.md).
package struct SiteCertificate: Codable, Sendable, Equatable {
    /// The body of `POST /api/v1/sites/self`. The response is a `SiteCertificate`.
    package struct Request: Codable, Sendable, Equatable {
        package static let networkLimit = 8

        /// A SubjectPublicKeyInfo in base64.
        package var publicKey: String
        /// The node's addresses, such as `10.1.2.3/24`. Only those of an enrollment's first request count.
        package var networks: [String]
        /// The CA that the node's clients trust, as PEM.
        package var authority: String?
        /// Whether `authority` may be replaced by a certificate that permits more names.
        package var extending: Bool

        package init(publicKey: String, networks: [String], authority: String?, extending: Bool) {
            (self.publicKey, self.networks) = (publicKey, networks)
            (self.authority, self.extending) = (authority, extending)
        }
    }

    /// The profile's `certificateVersion` at the time of issue.
    package var version: String
    /// PEM.
    package var certificate: String
    /// The site's CA, as PEM.
    package var authority: String

    package init(version: String, certificate: String, authority: String) {
        (self.version, self.certificate, self.authority) = (version, certificate, authority)
    }
}
