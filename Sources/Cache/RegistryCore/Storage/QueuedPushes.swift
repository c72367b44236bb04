import Support

/// The pushes that this node accepted for an upstream registry and has not delivered yet.
package protocol QueuedPushes: Sendable {
    /// Whether the tag `name` has an undelivered push, in which case the upstream's value is out of date.
    func isWaiting(_ name: ReferenceName) async -> Bool
}
