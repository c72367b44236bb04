import Gossip

/// Decides how long a download waits for the peers that read it from an `UnstoredBody`.
///
/// Only the time in which the download waits counts against a peer. A slow upstream or a pause of this process
/// does not.
struct HandoverTimeouts {
    /// How long a download waits while no peer reads.
    static let stallTimeout = Duration.milliseconds(1500)
    /// How long a download waits for one reader, before it continues with the others.
    static let readerTimeout = stallTimeout / 2
    /// The lowest rate, in bytes per second, to which the peers may slow a download.
    private static let leastRate = Double(8 << 20)
    /// A wait that exceeds its timeout by more than this included a pause of this process.
    private static let pauseThreshold = Duration.milliseconds(100)
    /// The most pauses that are excused between two reads, so that an overloaded node still gives up.
    private static let pauseLimit = 3

    /// How long the download has waited since each active reader's last read.
    private var idle: [NodeID: Duration] = [:]
    /// The peers that have read since the last wait ended.
    private var recentReaders: Set<NodeID> = []
    /// How long the download has waited since the last read by any peer.
    private var silence = Duration.zero
    private var waited = Duration.zero
    private var pauses = 0

    /// The peers that the download waits for.
    var activeReaders: some Collection<NodeID> { idle.keys }

    mutating func noteRead(by peer: NodeID) {
        idle[peer] = .zero
        recentReaders.insert(peer)
        silence = .zero
        pauses = 0
    }

    /// Starts a wait.
    /// - Parameter received: the number of bytes that the download has received.
    /// - Returns: the time until the next timeout, or nil if the peers have held the download up for too long.
    mutating func beginWait(received: Int64) -> Duration? {
        recentReaders = []
        let allowed = Self.stallTimeout + .seconds(Double(received) / Self.leastRate)
        let remaining = min(Self.stallTimeout - silence, allowed - waited)
        guard remaining > .zero else { return nil }
        return idle.values.map { Self.readerTimeout - $0 }.reduce(remaining, min)
    }

    /// Ends a wait that took `elapsed`, and should have taken at most `timeout`.
    mutating func endWait(after elapsed: Duration, timeout: Duration) {
        if elapsed > timeout + Self.pauseThreshold, pauses < Self.pauseLimit {
            pauses += 1
            return
        }
        waited += elapsed
        if recentReaders.isEmpty { silence += elapsed }
        for (peer, time) in idle where !recentReaders.contains(peer) {
            idle[peer] = time + elapsed < Self.readerTimeout ? time + elapsed : nil
        }
    }
}
