/// The reason why `ContentService` could not provide content.
package struct ContentFailure: Error, Equatable, CustomStringConvertible {
    package enum Kind: Sendable {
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
    }

    package let kind: Kind
    package let description: String
    /// Whether the connection to the node broke, so that an immediate retry may succeed.
    package var isInterruption = false

    package init(_ kind: Kind, _ description: String) {
        self.kind = kind
        self.description = description
    }

    /// For the callers of `Prefetcher.Failure`. New code names the kind.
    package init(_ description: String, isDenial: Bool = false) {
        self.init(isDenial ? .denied : .invalid, description)
    }

    /// Whether a policy, an access rule or the upstream forbids the content.
    package var isDenial: Bool { kind == .denied }

    /// Creates the failure that a client would see as an error response.
    /// - Parameter isTemporary: whether the response has `Retry-After`. An outage can have the status 404.
    package init(status: Int, isTemporary: Bool, message: String) {
        kind =
            switch status {
            case 401: .unauthorized
            case 403: .denied
            case _ where isTemporary: .unavailable
            case 404, 410: .notFound
            case 429, 500...: .unavailable
            default: .invalid
            }
        description = message.isEmpty ? "\(status)" : "\(status): \(message.prefix(500))"
    }
}
