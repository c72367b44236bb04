import Upstream

/// Why a registry has not delivered a part of an image. The cases are ordered by how few clients may get an earlier build
/// instead. Their raw values are those of `NodeHeaders.cause`.
package enum DeliveryObstacle: String, Sendable, CaseIterable, Comparable {
    /// A status of 500 or above, or a failed connection.
    case outage
    /// Status 429.
    case rateLimit = "rate-limit"
    /// A redirect that the node refuses, or a TLS error. Waiting does not end it, and a client may not have it.
    case blocked

    package static func < (left: Self, right: Self) -> Bool {
        allCases.prefix { $0 != right }.contains(left)
    }

    /// The start of every `notice`.
    package static let movedNotice = "the tag has moved, and "

    /// The words by which an error says that this obstacle withholds a tag's new build. Child nodes recognize them.
    package var notice: String {
        switch self {
        case .outage: Self.movedNotice + "the registry cannot deliver the new build"
        case .rateLimit: Self.movedNotice + "a rate limit withholds the new build"
        case .blocked: Self.movedNotice + "a refused redirect or a TLS error blocks the new build"
        }
    }

    /// Returns the obstacle whose `notice` a parent's error has.
    package init?(statedIn failure: FetchFailure) {
        guard case .upstream(.unable(_, let reason)) = failure,
            let stated = Self.allCases.first(where: { reason.contains($0.notice) })
        else { return nil }
        self = stated
    }

    /// Returns nil for any other failure, such as "not found", a refusal or wrong bytes.
    package init?(_ failure: FetchFailure) {
        let cause: UpstreamFailure
        switch failure {
        case .upstream(let reason), .unvouched(let reason, _): cause = reason
        default: return nil
        }
        guard let obstacle = Self(statedIn: failure) ?? Self.obstacle(of: cause) else { return nil }
        self = obstacle
    }

    /// A backoff and a parent's error repeat their cause only as text.
    private static let tlsWords = [
        "the TLS certificate ", "the TLS handshake failed",
        "the server does not use TLS",
    ]
    private static let outageWords = [
        " responded with 5", " cannot be reached: ", " timed out after ", " sent a truncated body",
        "; retrying in ",
    ]

    private static func obstacle(of failure: UpstreamFailure) -> DeliveryObstacle? {
        let text = failure.description
        if RedirectPolicy.isCause(ofMessage: text) || tlsWords.contains(where: { text.contains($0) }) {
            return .blocked
        }
        switch failure {
        case .refused(let response):
            if response.status == 429 { return .rateLimit }
            return response.status >= 500 ? .outage : nil
        case .unreachable, .timeout, .backingOff, .cutShort: return .outage
        case .unable(_, let reason):
            if reason.contains("the rate limit of ") { return .rateLimit }
            return outageWords.contains { reason.contains($0) } ? .outage : nil
        case .tooLong, .unusable, .cancelled: return nil
        }
    }
}
