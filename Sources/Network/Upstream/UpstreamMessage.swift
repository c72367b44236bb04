import AsyncHTTPClient
import NIOCore
import NIOHTTP1
import NIOSSL

/// Builds the HTTP message for an upstream request. It has a small fixed set of headers and none from the
/// client.
extension HTTPClientRequest {
    /// - Parameters:
    ///   - credentials: The configured credentials.
    ///   - isOwn: Whether `url` has the request's original origin, rather than that of a redirect target.
    ///   - tls: The base TLS configuration with the default CAs.
    /// - Returns: The message, and whether it contains this node's credentials.
    static func asking(
        _ request: UpstreamRequest, _ credentials: UpstreamCredentials, to url: UpstreamURL, isOwn: Bool,
        as userAgent: String, tls: TLSConfiguration
    ) -> (HTTPClientRequest, authenticated: Bool) {
        var message = HTTPClientRequest(url: url.description)
        if request.longPoll == nil || request.authorization != .none {
            message.headers.add(name: "User-Agent", value: userAgent)
            message.headers.add(name: "Accept-Encoding", value: "identity")
        }
        if let via = request.via, isOwn { message.headers.add(name: "Via", value: via) }
        if isOwn { message.headers.add(contentsOf: request.ownHeaders.map { ($0, $1) }) }
        if isOwn, request.needsCurrent {
            for (name, value) in CurrentLookup.headers {
                message.headers.replaceOrAdd(name: name, value: value)
            }
        }
        if !request.accept.isEmpty {
            message.headers.add(name: "Accept", value: request.accept.joined(separator: ", "))
        }
        if let span = request.span {
            message.headers.add(
                name: "Range", value: "bytes=\(span.start)-" + (span.end.map { "\($0 - 1)" } ?? ""))
            if let validator = request.ifRange { message.headers.add(name: "If-Range", value: validator) }
        }
        switch request.method {
        case .get: break
        case .head: message.method = .HEAD
        case .form(let form):
            message.method = .POST
            message.headers.add(name: "Content-Type", value: "application/x-www-form-urlencoded")
            message.body = .bytes(ByteBuffer(string: form))
        case .change(let change): message.add(change)
        }
        let credential: UpstreamCredential? =
            switch request.authorization {
            // If the origin has credentials for several paths, use those for the original URL.
            case .configured: credentials.credential(for: isOwn ? request.url : url)
            case .explicit(let credential) where isOwn: credential
            case .explicit, .none: nil
            }
        if let shown = credential ?? (isOwn ? nil : request.passes[url.origin]) {
            message.headers.add(name: "Authorization", value: shown.authorization)
        }
        if let own = request.tls, url.origin.scheme == .https {
            message.tlsConfiguration = own.extending(tls, showsCertificate: isOwn)
        }
        return (message, credential != nil)
    }

    private mutating func add(_ change: UpstreamWriteRequest) {
        method = HTTPMethod(rawValue: change.verb.rawValue)
        if let type = change.contentType { headers.add(name: "Content-Type", value: type) }
        if let range = change.contentRange { headers.add(name: "Content-Range", value: range) }
        switch change.body {
        case .none: break
        case .bytes(let bytes): body = .bytes(ByteBuffer(bytes: bytes))
        case .parts(let parts, let length): body = .stream(parts, length: .known(length))
        }
    }
}
