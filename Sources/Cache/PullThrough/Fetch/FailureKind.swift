/// Why content could not be provided. It is set where a failure happens, because the status of a client's response
/// does not tell: a mirror responds 404 during an outage, so that its clients fall back to the registry.
package enum FailureKind: Sendable {
    /// The content's source says that it does not exist.
    case notFound
    /// Credentials are missing or wrong.
    case unauthorized
    /// The policy, an access rule or the upstream forbids the content.
    case denied
    /// No source can provide the content now. A later attempt may succeed.
    case unavailable
    /// The content was fetched, but the store did not accept it.
    case noSpace
    /// The name or the content is malformed.
    case invalid
    case cancelled

    /// Interprets the error response of another server.
    /// - Parameter isTemporary: whether the response has `Retry-After`.
    package init(receivedStatus status: Int, isTemporary: Bool) {
        self =
            switch status {
            case 401: .unauthorized
            case 403: .denied
            case _ where isTemporary: .unavailable
            case 404, 410: .notFound
            case 429, 500...: .unavailable
            default: .invalid
            }
    }
}
