/// What a node tells the other nodes of its site, so that they restart for a setting one after another
/// (Sources/Fleet/wire-formats.md).
package struct RestartStatus: Codable, Sendable, Equatable {
    package enum Phase: String, Codable, Sendable {
        case idle
        /// The node restarts unless a neighbor does.
        case claiming
        /// From the restart until the node has confirmed the settings or runs without them again.
        case restarting
    }

    /// Settings that the node had to give up after it restarted with them.
    package struct Failure: Codable, Sendable, Equatable {
        package let digest: UInt64
        package let reason: String

        package init(digest: UInt64, reason: String) {
            self.digest = digest
            self.reason = String(reason.prefix(300))
        }
    }

    /// Nil in the answer of release 0.5.0, which restarts without asking.
    package var phase: Phase?
    package var failure: Failure?

    package init(_ phase: Phase?, failure: Failure? = nil) {
        self.phase = phase
        self.failure = failure
    }
}
