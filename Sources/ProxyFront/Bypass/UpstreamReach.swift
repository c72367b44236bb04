/// Whether a node reaches the upstream of a *source*, which is a registry's name or `UpstreamReach.modules`.
package struct UpstreamReach: Codable, Equatable, Sendable {
    package enum State: String, Codable, Sendable {
        case reached
        case unreachable
        /// A parent does not tell.
        case unknown
        /// The node has no upstream for the source, as with `go.upstreams = "off"`.
        case unused
    }

    /// The source of the public Go modules. No registry that clients use has a name without a dot or a port.
    package static let modules = "modules"

    package var state: State
    /// Why the state is `unreachable` or `unknown`.
    package var reason: String?
    /// Set if the node gets the source through a parent.
    package var isThroughParent: Bool?

    package init(_ state: State, reason: String? = nil) {
        self.state = state
        self.reason = reason
    }
}
