import NIOSSL

/// Decides which CONNECT requests the server accepts. The server never forwards a tunnel: it terminates TLS, and the
/// requests inside go to `respond`.
package protocol TunnelService: Sendable {
    /// Returns the certificate for a tunnel, or nil to refuse the tunnel. Called on an acceptor's thread, where
    /// it may take a few milliseconds.
    func certificate(for target: TunnelTarget) -> TunnelCertificate?
    /// Answers a request inside a tunnel. Its body, if it has one, is in `Request.upload`. Called on the event loop.
    func respond(to request: Request, in target: TunnelTarget) -> Answer
}

/// The content of a CONNECT request.
package struct TunnelTarget: Sendable {
    /// `host:port` in lower case.
    package let authority: String
    /// The Bearer token in `Proxy-Authorization`.
    package let secret: String?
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
    let target: TunnelTarget
    let certificate: TunnelCertificate

    init(target: TunnelTarget, certificate: TunnelCertificate) {
        self.target = target
        self.certificate = certificate
    }

    /// Uses the server's current service, so that a reload also applies to open tunnels.
    func respond(to request: Request, _ serverContext: HTTPServerContext) -> Answer {
        serverContext.tunnels.withLock { $0 }?.respond(to: request, in: target)
            ?? .now(.text(.notFound, "This node no longer serves \(target.authority)."))
    }
}
