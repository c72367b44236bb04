package import Gossip

/// Decides when the calls of one session time out. All times are those of a `RunningTime`.
package struct CallTimes: Sendable {
    /// When the peer last sent a large fragment of a reply to any call.
    private var lastReply = GossipTime()
    /// When the peer last sent anything.
    private var lastHeard = GossipTime()
    /// Whether the peer has sent nothing since the last ping.
    private var isPinging = false

    package init() {}

    /// Records that the peer has sent bytes.
    /// - Parameter isLarge: whether other replies may be queued behind them. Small replies come from memory, so they
    ///   show no progress on large ones that wait for the disk.
    package mutating func noteReceived(isLarge: Bool, now: GossipTime) {
        lastHeard = now
        isPinging = false
        if isLarge { lastReply = now }
    }

    /// Returns when a call times out if nothing arrives.
    package func deadline(_ timeout: CallTimeout, begun: GossipTime) -> GossipTime {
        let unanswered = max(lastReply, begun) + max(timeout.silence, timeout.work)
        return min(unanswered, max(lastHeard, begun) + timeout.silence, begun + timeout.inAll)
    }

    /// Returns when a call needs a ping to find out whether the peer is alive, or nil if it needs none.
    package func pingTime(_ timeout: CallTimeout, begun: GossipTime) -> GossipTime? {
        guard timeout.work > timeout.silence, !isPinging else { return nil }
        return max(lastHeard, begun) + timeout.silence / 3
    }

    package mutating func notePing() { isPinging = true }

    /// Returns the earlier of a call's `deadline` and `pingTime`.
    func nextCheck(_ timeout: CallTimeout, begun: GossipTime) -> GossipTime {
        min(deadline(timeout, begun: begun), pingTime(timeout, begun: begun) ?? .distantFuture)
    }
}
