import HTTPFront
import NIOCore
import Upstream

/// Takes the scheme and the client's address from `X-Forwarded-Proto` and `X-Forwarded-For` if the request comes from a
/// proxy in `access.trusted_proxies` (docs/access.md).
///
/// The response cache knows only the address of the connection, so a response to a forwarded request is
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
        if request.wantsReuse, request.isForwarded { request.wantsReuse = false }
        guard request.remoteAddress.map(isProxy) == true else { return inner.respond(to: request) }
        // The certificate is the proxy's, not its client's.
        request.clientCertificate = nil
        if request.claimsTLS { request.isSecure = true }
        if let client = forwardedClient(of: request) {
            (request.remoteAddress, request.remoteName) = (client, nil)
        } else if request.isForwarded || Self.isOnlyProxy(request.client, among: proxies) {
            (request.remoteAddress, request.remoteName) = (nil, NamedNetworks.unknownClient)
            request.wantsReuse = false
        }
        return inner.respond(to: request)
    }

    /// Returns whether an address is listed by itself. A listed network and localhost also have direct clients.
    static func isOnlyProxy(_ address: String?, among proxies: [IPNetwork]) -> Bool {
        guard let address, address != "127.0.0.1", address != "::1", let single = IPNetwork(address) else {
            return false
        }
        return proxies.contains(single)
    }

    /// Returns the last address that is not a trusted proxy's. The client itself may have sent those before it.
    /// Returns nil if that entry is not an address.
    package func forwardedClient(of request: Request) -> SocketAddress? {
        guard request.remoteAddress.map(isProxy) == true, let list = request.headers["X-Forwarded-For"] else {
            return nil
        }
        let entries = list.utf8.split(separator: UInt8(ascii: ","), omittingEmptySubsequences: false)
        for (index, entry) in zip(entries.indices.suffix(16), entries.suffix(16)).reversed() {
            guard let address = Self.address(Array(entry)) else { return nil }
            if index == 0 || !isProxy(address) { return address }
        }
        return nil
    }

    /// Parses `ADDRESS`, `IPV4:PORT`, `[IPV6]` and `[IPV6]:PORT`.
    fileprivate static func address(_ entry: [UInt8]) -> SocketAddress? {
        let words = entry.split { $0 == UInt8(ascii: " ") || $0 == UInt8(ascii: "\t") }
        guard words.count == 1 else { return nil }
        var host = words[0]
        let colon = UInt8(ascii: ":")
        if let last = host.lastIndex(of: colon),
            host.firstIndex(of: colon) == last || host[..<last].last == UInt8(ascii: "]")
        {
            guard UInt16(String(decoding: host[(last + 1)...], as: UTF8.self)) != nil else { return nil }
            host = host[..<last]
        }
        if host.first == UInt8(ascii: "["), host.last == UInt8(ascii: "]") {
            host = host.dropFirst().dropLast()
        }
        return try? SocketAddress(ipAddress: String(decoding: host, as: UTF8.self), port: 0)
    }

    private func isProxy(_ socket: SocketAddress) -> Bool {
        NetworkAddress(socket).map { address in proxies.contains { $0.contains(address) } } ?? false
    }
}

extension Request {
    /// Whether the sender says that it acts for another client.
    fileprivate var isForwarded: Bool {
        headers.contains("X-Forwarded-For") || headers.contains("X-Forwarded-Proto")
            || headers.contains("Forwarded") || headers.contains("X-Real-IP")
    }

    /// Whether `client` may be the address of a proxy that is not trusted, rather than that of the client behind it.
    var hidesClient: Bool {
        guard let list = headers["X-Forwarded-For"] else {
            let others = ["X-Forwarded-Host", "X-Client-IP", "True-Client-IP", "CF-Connecting-IP"]
            // Child nodes name themselves in `Via` too, but apply their own rules to their clients.
            let via = headers["Via"] ?? ""
            return isForwarded || others.contains { headers.contains($0) }
                || via.split(separator: ",").count > RequestChain(via: via).hops.count
        }
        let hops = list.utf8.split(separator: UInt8(ascii: ","), omittingEmptySubsequences: false)
        guard hops.count <= 16, let remoteAddress else { return true }
        // Only an address that `TrustedProxyResponder` took from the list has the port 0, and so equals an entry.
        return hops.map { TrustedProxyResponder.address(Array($0)) }.lastIndex(of: remoteAddress) != 0
    }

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
