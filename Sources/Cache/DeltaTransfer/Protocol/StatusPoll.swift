import PullThrough

/// How the sender of a delta answers a status request. Nodes up to 0.4.0 neither send nor read these options.
package struct StatusPoll: Hashable, Sendable {
    /// How long a request waits for news by default.
    package static let briefHold = Duration.seconds(2)
    /// Load balancers commonly close a request after 30 s without a response.
    static let longestHold = Duration.seconds(25)
    /// The most bytes of a delta in a status. The reply fits into the first part of a tunneled response.
    static let inlineLimit: Int64 = 60 << 10
    /// A receiver reads this many bytes again, to check that the sender still has the same delta.
    static let overlap: Int64 = 32

    /// Whether no client waits for the layer, so that other deltas may be computed first.
    var isBackground = false
    /// How long the sender may wait for news.
    var hold = StatusPoll.briefHold
    /// Whether the status may contain the delta's new bytes.
    package var includesBytes = false
    /// Whether a client waits at a receiver that can ask for chunks instead, so that a missing base is worth little time.
    package var prefersChunks = false

    /// The receiver's timeout for a request that is held longer than usual.
    var longPollTimeout: Duration? { hold > Self.briefHold ? hold + .seconds(20) : nil }

    var queryFields: [String] {
        var fields: [String] = []
        if isBackground { fields.append("background=1") }
        if hold != Self.briefHold { fields.append("wait=\(hold.components.seconds)") }
        if includesBytes { fields.append("inline=1") }
        if prefersChunks { fields.append("brief=1") }
        return fields
    }
}

extension StatusPoll {
    /// The poll of a download that no client waits for. A long poll bypasses the bandwidth limiter, so it carries no
    /// bytes of the delta.
    static let long = StatusPoll(isBackground: true, hold: longestHold)

    init(briefFor demand: DownloadDemand) {
        self.init(isBackground: demand == .background, includesBytes: true)
    }
}
