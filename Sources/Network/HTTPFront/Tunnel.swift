import NIOSSL

/// Decides which CONNECT requests the server accepts. The server never forwards a tunnel: it terminates TLS, and the
/// requests inside go to `respond`.
package protocol TunnelService: Sendable {
    /// Returns the certificate for `host:port`, or nil to refuse the tunnel. Called on an acceptor's thread, where
    /// it may take a few milliseconds.
    func certificate(for authority: String) -> TunnelCertificate?
    /// Answers a request inside a tunnel to `host:port`. Called on the event loop.
    func respond(to request: Request, in authority: String) -> Answer
}

/// The certificate and key with which the server terminates a tunnel.
package struct TunnelCertificate: Sendable {
    let context: NIOSSLContext

    /// Both parameters are PEM.
    package init(certificate: String, key: String) throws {
        context = try TLSSettings.context(
            NIOSSLCertificate.fromPEMBytes(Array(certificate.utf8)),
            NIOSSLPrivateKey(bytes: Array(key.utf8), format: .pem))
    }
}

/// An accepted CONNECT request.
final class Tunnel: Sendable {
    let authority: String
    let certificate: TunnelCertificate

    init(authority: String, certificate: TunnelCertificate) {
        self.authority = authority
        self.certificate = certificate
    }

    /// Uses the server's current service, so that a reload also applies to open tunnels.
    func respond(to request: Request, _ serverContext: HTTPServerContext) -> Answer {
        serverContext.tunnels.withLock { $0 }?.respond(to: request, in: authority)
            ?? .now(.text(.notFound, "This node no longer serves \(authority)."))
    }
}
