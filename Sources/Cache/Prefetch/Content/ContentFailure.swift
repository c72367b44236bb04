import PullThrough

/// The reason why `ContentService` could not provide content.
package struct ContentFailure: Error, Equatable, CustomStringConvertible {
    package let kind: FailureKind
    package let description: String
    /// Whether the connection to the node broke, so that an immediate retry may succeed.
    package var isInterruption = false
    /// The seconds after which a registry's rate limit lets the node ask again.
    package var pauseSeconds: Int?

    package init(_ kind: FailureKind, _ description: String) {
        self.kind = kind
        self.description = description
    }

    /// - Parameter status: the status that a client's request gets for this failure. It only begins the description.
    package init(_ kind: FailureKind, status: Int, message: String) {
        self.init(kind, message.isEmpty ? "\(status)" : "\(status): \(message.prefix(500))")
    }
}
