/// An unsuccessful upstream response, kept verbatim so that it can be forwarded.
public struct UpstreamErrorResponse: Sendable, Equatable {
    /// The maximum number of bytes kept of an error body.
    public static let bodyLimit = 64 * 1024

    public let upstream: String
    public let status: Int
    public let contentType: String?
    public let retryAfter: String?
    /// All `WWW-Authenticate` headers.
    public let challenges: [String]
    public let rateLimit: UpstreamRateLimit?
    public let body: [UInt8]
    /// Whether a credential was sent with the request or a redirect, which makes the response private.
    public var authenticated = false
    /// `OCI-Namespace`: the registry that the response refers to.
    public var namespace: String?
    /// Whether the responding node reported the resource as public, or nil if it did not say.
    public var isPublic: Bool?
    /// `Edgenode-Tag-Time`, from a node that hosts the registry.
    public var tagTime: Int64?
    /// `Edgenode-Cause`, from a node that passes on its upstream's failure.
    package var cause: String?
    /// Whether another node generated or forwarded the error, in which case it does not reflect that node's
    /// health.
    public var isSecondHand = false
    /// Whether the response came from a parent.
    public var isOfParent = false
    /// The final URL if the request was redirected. The error then came from that server, not from the
    /// upstream itself.
    public var landing: UpstreamURL?
    /// `Date`, for requests with `ownHeaders`.
    public var date: String?

    public init(
        upstream: String, status: Int, contentType: String? = nil, retryAfter: String? = nil,
        challenges: [String] = [], rateLimit: UpstreamRateLimit? = nil, body: [UInt8] = []
    ) {
        self.challenges = challenges
        self.rateLimit = rateLimit
        self.upstream = upstream
        self.status = status
        self.contentType = contentType
        self.retryAfter = retryAfter
        self.body = body
    }

    /// Whether the status is 404 or 410, meaning that the resource does not exist (go.dev/ref/mod, "GOPROXY
    /// protocol").
    public var isNotFound: Bool { status == 404 || status == 410 }

    /// The words by which a node refuses content outside a site's scope (Sources/Gossip/wire-formats.md).
    package static let scopeNotice = " is outside the scope of site "
    /// The words by which a node refuses a registry that it does not know. Nodes of all releases recognize them.
    package static let unknownRegistryNotice = " is not among the registries of this node"
    /// The words by which a node says that it cannot reach the upstream of a module.
    package static let outageNotice = "upstream unavailable"

    /// Whether a node reports that it cannot connect to the upstream of a module. It has already waited for that.
    package var reportsOutage: Bool {
        isSecondHand && status == 503 && body.starts(with: Self.outageNotice.utf8)
    }

    /// Whether a node of a client node's site has denied the request by a rule, so that no other source may be used.
    package var isDenialBySite: Bool {
        guard upstream == UpstreamOrigin.site.authority, status == 403 else { return false }
        return !String(decoding: body, as: UTF8.self).contains(Self.scopeNotice)
    }

    /// How messages refer to the upstream that sent this response.
    package var upstreamName: String { Upstream.displayName(upstream) }

    /// Like `upstreamName`, for a response that is known to come from a parent.
    package var parentName: String { upstreamName == upstream ? "the parent \(upstream)" : upstreamName }

    /// Returns a synthetic 404 for a redirect to an origin that must not receive the request.
    static func kept(
        from location: UpstreamOrigin, by upstream: UpstreamOrigin, authenticated: Bool
    ) -> UpstreamErrorResponse {
        let reason =
            "not found: \(upstream.authority) redirects to \(location.authority), which must not receive private module paths\n"
        var refusal = UpstreamErrorResponse(
            upstream: upstream.authority, status: 404, contentType: "text/plain; charset=utf-8",
            body: Array(reason.utf8))
        refusal.authenticated = authenticated
        return refusal
    }
}

/// The reason why an upstream request produced no usable body. The handler chooses the status that a client
/// sees.
public enum UpstreamFailure: Error, Sendable, Equatable, CustomStringConvertible {
    public enum Phase: String, Sendable {
        case connecting
        case waiting = "waiting for the response"
        case receiving = "receiving the body"
    }

    case unreachable(upstream: String, reason: String)
    case timeout(upstream: String, phase: Phase, after: Duration)
    /// The request was not sent, because the upstream is down.
    /// - silence: How long the upstream has been completely unresponsive, if that is the cause.
    case backingOff(upstream: String, retryIn: Duration, cause: String? = nil, silence: Duration? = nil)
    case refused(UpstreamErrorResponse)
    case cutShort(upstream: String, received: Int64, expected: Int64?)
    case tooLong(upstream: String, limit: Int64)
    /// The response violates HTTP or this client's rules, for example with a bad header, encoding or
    /// redirect.
    case unusable(upstream: String, reason: String)
    /// The upstream is up, but currently cannot fetch the content from its own source.
    case unable(upstream: String, reason: String)
    case cancelled

    public var description: String {
        let name = Upstream.displayName(location ?? "")
        return switch self {
        case .unreachable(_, let reason): "\(name) cannot be reached: \(reason)"
        case .timeout(_, let phase, let after):
            "\(name) timed out after \(after.words) while \(phase.rawValue)"
        case .backingOff(_, let retryIn, let cause, _):
            "\(cause ?? "\(name) failed recently"); retrying in \(retryIn.words)"
        case .refused(let refusal): "\(name) responded with \(refusal.status)"
        case .cutShort(_, let received, let expected):
            "\(name) sent a truncated body: \(received) of \(expected.map(String.init) ?? "unknown") bytes"
        case .tooLong(_, let limit): "\(name) sent more than the limit of \(limit) bytes"
        case .unusable(_, let reason): "\(name) sent an unusable response: \(reason)"
        case .unable(_, let reason): "\(name) cannot fetch the content right now: \(reason)"
        case .cancelled: "the request to the upstream was canceled"
        }
    }

    /// Whether the upstream itself is failing, as opposed to giving a regular error response.
    public var isOutage: Bool {
        switch self {
        case .unreachable, .timeout, .cutShort, .unusable: true
        case .refused(let refusal): refusal.status >= 500
        case .backingOff, .tooLong, .unable, .cancelled: false
        }
    }

    /// Whether the failure is typical of an upstream that is down, possibly behind a gateway. A probe then
    /// follows.
    var mayBeOutage: Bool {
        switch self {
        case .unreachable, .timeout, .cutShort, .unusable: true
        case .refused(let refusal): (502...504).contains(refusal.status) && !refusal.isSecondHand
        case .backingOff, .tooLong, .unable, .cancelled: false
        }
    }

    /// Whether this is the failure of a client node's request to its site.
    package var isOfSite: Bool { location == UpstreamOrigin.site.authority }

    /// Whether no connection could be established.
    package var isNobodyThere: Bool {
        switch self {
        case .unreachable, .backingOff, .timeout(_, .connecting, _): true
        default: false
        }
    }

    /// How long the upstream has been completely unresponsive, as when the link is down. Nil if there was any
    /// reply, even a refused connection.
    package var silence: Duration? {
        switch self {
        case .backingOff(_, _, _, let silence): silence
        case .timeout(_, .connecting, _): .zero
        case .unreachable(_, let reason): Self.silentReasons.contains { reason.hasPrefix($0) } ? .zero : nil
        default: nil
        }
    }

    /// The host and port that failed: the upstream or a redirect target.
    var location: String? {
        switch self {
        case .unreachable(let upstream, _), .timeout(let upstream, _, _), .backingOff(let upstream, _, _, _),
            .cutShort(let upstream, _, _), .tooLong(let upstream, _), .unusable(let upstream, _),
            .unable(let upstream, _):
            upstream
        case .refused(let refusal): refusal.upstream
        case .cancelled: nil
        }
    }
}

extension Duration {
    /// A human-readable form, such as `300 ms`, `9 s` or `20 min`.
    var words: String {
        let milliseconds = Int64((self / .milliseconds(1)).rounded())
        if milliseconds < 1000 { return "\(max(1, milliseconds)) ms" }
        let seconds = Int64((self / .seconds(1)).rounded())
        return seconds < 120 ? "\(seconds) s" : "\((seconds + 30) / 60) min"
    }
}
