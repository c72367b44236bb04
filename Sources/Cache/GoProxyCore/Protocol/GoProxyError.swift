import Access
import HTTPFront
import PullThrough
import Upstream

/// A failed lookup of the module proxy. It holds a whole response because an upstream's errors are relayed verbatim.
package struct GoProxyError: Error {
    package let kind: FailureKind
    package let response: Response

    package init(_ kind: FailureKind, _ response: Response) {
        self.kind = kind
        self.response = response
    }

    /// - Parameter isKept: whether upstream is unreachable and the failure is its last cached response.
    package init(_ failure: FetchFailure, isKept: Bool = false) {
        guard case .upstream(.refused(let refusal)) = failure else {
            self.init(failure == .notCached ? .notFound : .unavailable, GoResponses.response(failure))
            return
        }
        let kind = FailureKind(receivedStatus: refusal.status, isTemporary: refusal.retryAfter != nil)
        self.init(refusal.concernsContent ? kind : .unavailable, GoResponses.relayed(refusal, isKept: isKept))
    }

    package init(_ denial: AccessDenial) {
        let kind: FailureKind =
            switch denial {
            case .unauthorized: .unauthorized
            case .forbidden: .denied
            case .busy: .unavailable
            }
        self.init(kind, GoResponses.refused(denial))
    }

    package static func denied(_ reason: String) -> GoProxyError {
        GoProxyError(.denied, GoResponses.denied(reason))
    }

    package static func notFound(_ reason: String) -> GoProxyError {
        GoProxyError(.notFound, GoResponses.problem(404, "not found: \(reason)"))
    }

    package static func unavailable(_ reason: String) -> GoProxyError {
        GoProxyError(.unavailable, GoResponses.problem(503, reason))
    }
}

extension UpstreamErrorResponse {
    /// False if the response is not an error, or is about the node's own credentials.
    fileprivate var concernsContent: Bool { status >= 400 && status != 401 && status != 407 }
}
