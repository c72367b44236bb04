import AsyncHTTPClient
import Glibc
import NIOCore
import NIOHTTP1
import NIOPosix
import NIOSSL

extension UpstreamMetadata {
    /// Parses the headers of a response.
    /// - Throws: `UpstreamFailure.unusable` if the length or range is invalid.
    init(_ headers: HTTPHeaders, status: UInt, upstream: String) throws(UpstreamFailure) {
        if let text = headers.first(name: "content-length") {
            guard let value = Int64(text), value >= 0 else {
                throw .unusable(upstream: upstream, reason: "invalid Content-Length \"\(text.prefix(40))\"")
            }
            length = value
        }
        contentType = headers.first(name: "content-type").map { String($0.prefix(200)) }
        if let tag = headers.first(name: "etag"), tag.hasPrefix("\""), tag.hasSuffix("\""),
            tag.utf8.count > 2,
            tag.utf8.count <= 300
        {
            validator = tag
        }
        lastModified = headers.first(name: "last-modified").map { String($0.prefix(64)) }
        digest = headers.first(name: "docker-content-digest").map { String($0.prefix(256)) }
        namespace = headers.first(name: "oci-namespace").map { String($0.prefix(256)) }
        node = headers.first(name: NodeHeaders.node).map { String($0.prefix(64)) }
        isPublic = headers.first(name: NodeHeaders.contentClass).map { $0 == "public" }
        tagTime = headers.first(name: NodeHeaders.tagTime).flatMap { Int64($0) }
        warning = headers.first(name: "warning").map { String($0.drop { $0 != "\"" }.prefix(300)) }
        links = headers["link"].prefix(16).map { String($0.prefix(4096)) }
        rateLimit = UpstreamRateLimit(
            limit: headers.first(name: "ratelimit-limit"),
            remaining: headers.first(name: "ratelimit-remaining"))
        guard status == 206 else {
            total = length
            return
        }
        let text = headers.first(name: "content-range") ?? ""
        guard let (range, whole) = Self.contentRange(text) else {
            throw .unusable(upstream: upstream, reason: "invalid Content-Range \"\(text.prefix(60))\"")
        }
        let count = range.upperBound - range.lowerBound
        guard length == nil || length == count else {
            throw .unusable(upstream: upstream, reason: "Content-Length does not match Content-Range")
        }
        offset = range.lowerBound
        length = count
        total = whole
    }

    /// Parses the headers of a response that arrived over a transport other than HTTP.
    package init(fields: [(String, String)], upstream: String) throws(UpstreamFailure) {
        try self.init(HTTPHeaders(fields), status: 200, upstream: upstream)
    }

    /// Parses `bytes a-b/total` or `bytes a-b/*` (RFC 9110, section 14.4).
    static func contentRange(_ text: String) -> (Range<Int64>, total: Int64?)? {
        guard text.lowercased().hasPrefix("bytes ") else { return nil }
        let parts = text.dropFirst(6).split(separator: "/", maxSplits: 1)
        guard parts.count == 2 else { return nil }
        let bounds = parts[0].split(separator: "-", maxSplits: 1)
        guard bounds.count == 2, let first = Int64(bounds[0]), let last = Int64(bounds[1]), first >= 0,
            first <= last, last < Int64.max
        else { return nil }
        if parts[1] == "*" { return (first..<last + 1, nil) }
        guard let total = Int64(parts[1]), last < total else { return nil }
        return (first..<last + 1, total)
    }
}

extension UpstreamErrorResponse {
    init(_ headers: HTTPHeaders, _ metadata: UpstreamMetadata, upstream: String, status: Int, body: [UInt8]) {
        self.init(
            upstream: upstream, status: status, contentType: metadata.contentType,
            retryAfter: headers.first(name: "retry-after").map { String($0.prefix(64)) },
            challenges: headers["www-authenticate"].prefix(8).map { String($0.prefix(2048)) },
            rateLimit: metadata.rateLimit, body: body)
        namespace = metadata.namespace
        isPublic = metadata.isPublic
        tagTime = metadata.tagTime
        cause = headers.first(name: NodeHeaders.cause).map { String($0.prefix(64)) }
        isSecondHand =
            headers.first(name: NodeHeaders.proxyStatus)?.hasPrefix(NodeHeaders.proxyName) ?? false
    }

    /// Creates an error response that arrived over a transport other than HTTP.
    package init(
        fields: [(String, String)], upstream: String, status: Int, body: [UInt8]
    ) throws(UpstreamFailure) {
        let metadata = try UpstreamMetadata(fields: fields, upstream: upstream)
        self.init(HTTPHeaders(fields), metadata, upstream: upstream, status: status, body: body)
    }
}

extension UpstreamFailure {
    /// Classifies an error from the HTTP client.
    init(
        _ error: any Error, upstream: String, phase: Phase, configuration: HTTPUpstreamClient.Configuration
    ) {
        switch error {
        case let error as UpstreamFailure: self = error
        case is CancellationError: self = .cancelled
        case NIOSSLError.uncleanShutdown:
            self = Self.failure(
                .remoteConnectionClosed, upstream: upstream, phase: phase, configuration: configuration)
        case let error as HTTPClientError:
            self = Self.failure(error, upstream: upstream, phase: phase, configuration: configuration)
        case ChannelError.connectTimeout:
            self = .timeout(upstream: upstream, phase: .connecting, after: configuration.connectTimeout)
        case let error as NIOConnectionError:
            let reason =
                error.connectionErrors.first.map { Self.words($0.error) } ?? Self.noAddress
            let timedOut = error.connectionErrors.contains {
                if case ChannelError.connectTimeout = $0.error { true } else { false }
            }
            self =
                timedOut
                ? .timeout(upstream: upstream, phase: .connecting, after: configuration.connectTimeout)
                : .unreachable(upstream: upstream, reason: reason)
        case let error as HTTPParserError:
            if phase == .receiving, error == .invalidEOFState || error == .closedConnection {
                self = .cutShort(upstream: upstream, received: 0, expected: nil)
            } else {
                self = .unusable(upstream: upstream, reason: "\(error)")
            }
        case is IOError where phase == .receiving:
            self = .cutShort(upstream: upstream, received: 0, expected: nil)
        default: self = .unreachable(upstream: upstream, reason: Self.words(error))
        }
    }

    private static let noAddress = "the host name does not resolve"

    /// The reasons for connection failures in which the remote host did not reply at all.
    static let silentReasons =
        [noAddress] + [EHOSTUNREACH, ENETUNREACH, EHOSTDOWN, ENETDOWN, ETIMEDOUT].map { words($0) }

    /// Returns a readable message for `error`. Clients display it to users.
    private static func words(_ error: any Error) -> String {
        if let error = error as? IOError { return words(error.errnoCode) }
        guard let reason = TLSFailure.words(error) else { return "\(error)" }
        return reason == TLSFailure.untrusted ? reason + ": see upstream.ca_files" : reason
    }

    private static func words(_ code: CInt) -> String { String(cString: strerror(code)).lowercased() }

    private static func failure(
        _ error: HTTPClientError, upstream: String, phase: Phase,
        configuration: HTTPUpstreamClient.Configuration
    ) -> UpstreamFailure {
        switch error {
        case .cancelled: .cancelled
        // The pool timeout occurs when an upstream keeps its open connections but accepts no new ones.
        case .connectTimeout, .tlsHandshakeTimeout, .httpProxyHandshakeTimeout, .getConnectionFromPoolTimeout:
            .timeout(upstream: upstream, phase: .connecting, after: configuration.connectTimeout)
        case .deadlineExceeded:
            .timeout(upstream: upstream, phase: phase, after: configuration.firstByteTimeout)
        case .readTimeout: .timeout(upstream: upstream, phase: phase, after: configuration.stallTimeout)
        case .remoteConnectionClosed where phase == .receiving:
            .cutShort(upstream: upstream, received: 0, expected: nil)
        case .remoteConnectionClosed:
            .unreachable(upstream: upstream, reason: "connection closed without a response")
        case .proxyAuthenticationRequired:
            .unreachable(upstream: upstream, reason: proxyLoginReason)
        case .invalidProxyResponse:
            .unreachable(upstream: upstream, reason: proxyRefusalReason)
        default: .unreachable(upstream: upstream, reason: "\(error)")
        }
    }
}
