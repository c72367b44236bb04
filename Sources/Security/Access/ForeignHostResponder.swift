import HTTPFront
import NIOCore
import Upstream

/// Marks the requests to a node on loopback whose `Host` is a DNS name other than `localhost`. A web page can point its own
/// name at loopback (DNS rebinding), and must not get what the access rules give to the machine's users.
package struct ForeignHostResponder: Responder {
    private let inner: any Responder

    package init(_ inner: any Responder) { self.inner = inner }

    package func takesUpload(_ method: HTTPMethod, _ target: String) -> Bool {
        inner.takesUpload(method, target)
    }

    package func forwardedClient(of request: Request) -> SocketAddress? { inner.forwardedClient(of: request) }

    package func publicFile(at target: UnsafeRawBufferPointer) -> PublicFile? { inner.publicFile(at: target) }

    package func respond(to request: Request) -> Answer {
        var request = request
        request.hasForeignHost = request.headers["Host"].map(Self.isForeign) ?? false
        return inner.respond(to: request)
    }

    private static func isForeign(_ authority: String) -> Bool {
        let host =
            authority.hasPrefix("[")
            ? authority.dropFirst().prefix { $0 != "]" } : authority.prefix { $0 != ":" }
        return NetworkAddress(String(host)) == nil && host.lowercased() != "localhost"
    }
}
