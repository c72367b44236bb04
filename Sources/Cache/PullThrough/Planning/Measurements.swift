import FetchPlanning

/// What the node has measured when a download's timer fires. Decisions about speed are made only from these values.
package struct Measurements: Sendable, Equatable {
    /// The bytes that the download has, including those of incomplete pieces.
    package var received: Int64 = 0
    /// The bytes that it had when the current sender began.
    package var initial: Int64 = 0
    /// The bytes that a delta has added since then.
    package var rebuilt: Int64 = 0
    /// Whether the sink is busy with received bytes, so that the sender is not the cause of a delay.
    package var isWriting = false
    package var isClientWaiting = true

    package var ranking = SourceRanking()
    /// The servers that may be preferred to peers.
    package var servers: [SourceEstimate] = []
    /// The best of the known holders, as it was ranked.
    package var holder: SourceEstimate?
    /// The bytes per second from the first peer of the current offer, over all transfers.
    package var peerRate: Double?
    /// The number of downloads that may share the link, including this one.
    package var sharers: Int64 = 1
    /// The number of live members in this node's zone, which share its link.
    package var neighbors = 0

    /// Whether a delta makes much less than the body cross the link.
    package var savesBytes = false
    package var delta: DeltaProgress?

    package init() {}
}

/// The bytes that a sink has.
package struct SinkExtent: Sendable, Equatable {
    /// The end of the bytes that have been received in order.
    package var end: Int64
    /// The end of the bytes that are available from there without a gap, whichever request fetched them.
    package var present: Int64
    /// Whether the current sender has added any bytes.
    package var hasGained: Bool

    package init(end: Int64, present: Int64? = nil, hasGained: Bool = true) {
        self.end = end
        self.present = present ?? end
        self.hasGained = hasGained
    }
}
