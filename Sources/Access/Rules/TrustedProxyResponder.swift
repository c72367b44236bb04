import HTTPFront
import NIOCore
import Upstream

/// Takes the scheme and the client's address from `X-Forwarded-Proto` and `X-Forwarded-For` if the request comes from a
/// proxy in `access.trusted_proxies` (docs/tls.md).
///
/// The response cache knows only the address of the connection, so a response to a request with `X-Forwarded-For` is
/// never cached: the same request from a proxy would be another client's.
package struct TrustedProxyResponder: Responder {
    private let inner: any Responder
    private let proxies: [IPNetwork]

    package init(_ inner: any Responder, proxies: [IPNetwork]) {
        (self.inner, self.proxies) = (inner, proxies)
    }

    package func takesUpload(_ method: HTTPMethod, _ target: String) -> Bool {
        inner.takesUpload(method, target)
    }

    package func publicFile(at target: UnsafeRawBufferPointer) -> PublicFile? { inner.publicFile(at: target) }

    package func respond(to request: Request) -> Answer {
        var request = request
        if request.wantsReuse, request.headers["X-Forwarded-For"] != nil { request.wantsReuse = false }
        guard request.remoteAddress.map(isProxy) == true else { return inner.respond(to: request) }
        // The certificate is the proxy's, not its client's.
        request.clientCertificate = nil
        if request.claimsTLS { request.isSecure = true }
        if let client = forwardedClient(of: request) {
            (request.remoteAddress, request.remoteName) = (client, nil)
        }
        return inner.respond(to: request)
    }

    /// Returns the last address that is not a trusted proxy's. The client itself may have sent those before it.
    package func forwardedClient(of request: Request) -> SocketAddress? {
        guard request.remoteAddress.map(isProxy) == true, let list = request.headers["X-Forwarded-For"] else {
            return nil
        }
        var client: SocketAddress?
        for entry in list.split(separator: ",").suffix(16).reversed() {
            guard let address = try? SocketAddress(ipAddress: entry.filter { $0 != " " }, port: 0) else {
                break
            }
            client = address
            if !isProxy(address) { break }
        }
        return client
    }

    private func isProxy(_ socket: SocketAddress) -> Bool {
        NetworkAddress(socket).map { address in proxies.contains { $0.contains(address) } } ?? false
    }
}

extension Request {
    /// Whether `X-Forwarded-Proto` reports TLS for every hop. A proxy may append to a value that its client
    /// sent, so one `https` among other values proves nothing.
    fileprivate var claimsTLS: Bool {
        guard let value = headers["X-Forwarded-Proto"] else { return false }
        if value == "https" { return true }
        return value.split(separator: ",", omittingEmptySubsequences: false).allSatisfy {
            $0.filter { $0 != " " }.lowercased() == "https"
        }
    }

    /// The end of a message that refuses credentials without TLS, for clients that use TLS as far as a proxy.
    var proxyHint: String {
        guard claimsTLS else {
            return "; a proxy that terminates TLS must set X-Forwarded-Proto and be in access.trusted_proxies"
        }
        return
            "; if \(client ?? "the sender") is a proxy that terminates TLS, add it to access.trusted_proxies"
    }
}

extension NetworkAddress {
    fileprivate init?(_ socket: SocketAddress) {
        switch socket {
        case .v4(let four): self.init(bytes: withUnsafeBytes(of: four.address.sin_addr) { Array($0) })
        case .v6(let six): self.init(bytes: withUnsafeBytes(of: six.address.sin6_addr) { Array($0) })
        case .unixDomainSocket: return nil
        }
    }
}
