/// The body of `POST /api/v1/sites/join`. The response is a `SiteProfile`.
package struct JoinRequest: Codable, Sendable, Equatable {
    package static let path = "/api/v1/sites/join"

    /// The secret of the site token.
    package var token: String
    package var key: String
    package var name: String
    /// The site to create, for a token that enrolls many sites. If nil, the head office derives it from `name`.
    package var site: String?
    /// Where the site's other nodes reach this one, as `host:port`.
    package var address: String?
    /// The hexadecimal SHA-256 of the bearer token with which the node will log in.
    package var credentialHash: String
    /// True if the node can serve a certificate from the head office, which release 0.4.0 cannot.
    package var acceptsCertificate: Bool?
    /// The signature of `signedBytes` by `key`, in base64url.
    package var signature = ""

    package init(token: String, key: String, name: String, credentialHash: String) {
        (self.token, self.key, self.name, self.credentialHash) = (token, key, name, credentialHash)
    }

    package var signedBytes: [UInt8] { Array("edgenode-site-join-v1\n\(token)\n\(credentialHash)".utf8) }
}
