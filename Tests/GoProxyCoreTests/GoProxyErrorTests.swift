import GoProxyCore
import PullThrough
import Testing
import Upstream

struct GoProxyErrorTests {
    private static func refusal(_ status: Int, retryAfter: String? = nil) -> FetchFailure {
        .upstream(.refused(UpstreamErrorResponse(upstream: "proxy", status: status, retryAfter: retryAfter)))
    }

    private static let failures: [(FetchFailure, FailureKind, Int)] = [
        (refusal(404), .notFound, 404),
        (refusal(410), .notFound, 410),
        (refusal(404, retryAfter: "5"), .unavailable, 404),
        (refusal(403), .denied, 403),
        (refusal(400), .invalid, 400),
        (refusal(429), .unavailable, 429),
        (refusal(500), .unavailable, 500),
        (refusal(304), .unavailable, 502),
        // The client's credentials are not the cause.
        (refusal(401), .unavailable, 502),
        (refusal(407), .unavailable, 502),
        (.upstream(.unreachable(upstream: "proxy", reason: "no route")), .unavailable, 503),
        (.notCached, .notFound, 404),
        (.store("I/O error"), .unavailable, 500),
    ]

    @Test(arguments: failures)
    func derivesKindAndStatusFromTheCause(failure: FetchFailure, kind: FailureKind, status: Int) {
        let error = GoProxyError(failure)
        #expect(error.kind == kind)
        #expect(error.response.status.code == status)
    }
}
