import NIOSSL

/// The only server that an `HTTPUpstreamClient` connects to, whatever origin a request names. It is verified by one CA
/// and a fixed name, so its address needs neither DNS nor a place in its certificate.
package struct PinnedServer: Sendable {
    private let address: UpstreamOrigin
    private let name: String
    private let authorities: [NIOSSLCertificate]

    /// - Parameters:
    ///   - name: the name to ask for (SNI), which the server's certificate must have.
    ///   - authority: the CA as PEM.
    /// - Returns: nil if `authority` is not a certificate.
    package init?(at address: UpstreamOrigin, name: String, authority: String) {
        guard let found = try? NIOSSLCertificate.fromPEMBytes(Array(authority.utf8)), !found.isEmpty else {
            return nil
        }
        self.address = address
        self.name = name
        authorities = found
    }

    var tls: TLSConfiguration {
        var tls = TLSConfiguration.makeClientConfiguration()
        tls.trustRoots = .certificates(authorities)
        return tls
    }

    var dnsOverride: [String: String] { [name: address.host] }

    /// Returns the URL of the same resource at this server.
    func location(of url: UpstreamURL) -> UpstreamURL {
        let origin = UpstreamOrigin(scheme: .https, host: name, port: address.port)
        return UpstreamURL(origin: origin, path: url.path, query: url.query)
    }
}
