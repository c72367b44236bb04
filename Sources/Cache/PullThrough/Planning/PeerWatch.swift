import FetchPlanning
import Gossip

/// Watches a transfer from peers for the moment at which another source would finish it several times sooner.
///
/// The peers continue meanwhile, so a server that is slow or unreachable costs no time.
package struct PeerWatch: Sendable {
    package typealias Instant = ContinuousClock.Instant

    enum Verdict {
        /// - isShared: whether the trial is left out if the server has had one recently.
        case measure(SourceID, count: Int64, isShared: Bool)
        case outpaced(SourceEstimate, by: SourceEstimate)
    }

    package enum TrialResult: Sendable {
        case measured
        /// The server has not sent the bytes.
        case failed
        /// The server has had a trial recently.
        case skipped
    }

    /// A server is tried only if the peers need at least this many more seconds.
    private static let worthTrying = 4.0
    /// A trial requests this share of the missing bytes, within `trialSizes`.
    private static let trialShare: Int64 = 50
    static let trialSizes: ClosedRange<Int64> = 128 << 10...8 << 20
    /// The connections of several nodes need this many seconds to divide their link.
    private static let settlingTime = 1.5

    private let peers: SourceEstimate
    private let size: Int64
    private let following: SupplyOffer.Following?
    /// Whether the size was unknown when the sources were ranked.
    private let wasUnranked: Bool
    /// The servers that may replace the peers.
    private var rivals: [SourceID]
    /// For a neighbor's unfinished download: the member of another zone that serves the rest, and the number of bytes
    /// that the neighbor can send.
    private var holder: (estimate: SourceEstimate, count: Int64)?

    private let origin: Instant
    private var start: Instant
    private var pace: RateSample
    /// The peers' speed at the start of the running trial.
    private var onTrial: SourceEstimate?
    /// The servers that another download has measured recently, so that they get no trial here.
    private var recentlyTried: [(server: SourceID, at: Instant)] = []

    init(
        _ peers: SourceEstimate, size: Int64, following: SupplyOffer.Following? = nil, rivals: [SourceID],
        wasUnranked: Bool = false, now: Instant
    ) {
        self.peers = peers
        self.size = size
        self.following = following
        self.wasUnranked = wasUnranked
        self.rivals = size > Self.trialSizes.lowerBound && peers.place == nil ? rivals : []
        origin = now
        start = now
        pace = RateSample(from: peers)
    }

    /// Watches a neighbor's unfinished download against the member that has the whole body.
    init(_ partial: SupplyOffer.Partial, size: Int64, holder: SourceEstimate, now: Instant) {
        self.init(partial.estimate, size: size, rivals: [], now: now)
        var holder = holder
        // A peer has no trial, so an unmeasured one counts with the rate that the ranking presumes.
        holder.rate = holder.rate ?? Double(size) / holder.presumedSeconds(for: size)
        self.holder = (holder, partial.count)
    }

    var hasRivals: Bool { !rivals.isEmpty || holder != nil }
    /// The peers' bytes per second, or nil if the rate is not steady.
    var rate: Double? { pace.rate }

    mutating func skip(_ pause: Duration) { start += pause }

    mutating func review(_ measured: Measurements, now: Instant) -> Verdict? {
        pace.observe(measured.received, isWriting: measured.isWriting, now: GossipTime() + (now - origin))
        if let holder { return compare(with: holder.estimate, count: holder.count, measured) }
        let elapsed = max((now - start) / .seconds(1), 0.001)
        guard onTrial == nil, let observed = observed(measured, after: elapsed) else { return nil }
        recentlyTried.removeAll { now - $0.at > .seconds(1) }
        let missing = (size - measured.received) * measured.sharers
        // A site on the path to the upstream is slower than the upstream only if its node is at fault.
        let mayTry =
            following?.sharesLinks != true || elapsed > 5 && observed.presumedSeconds(for: missing) > 120
        for server in measured.servers where rivals.contains(server.id) {
            let isFaster = measured.ranking.outpaces(server, observed, for: missing)
            // A bucket may lack the body, however fast it is.
            if isFaster, server.kind != .bucket { return .outpaced(observed, by: server) }
            let isWorthTrying =
                mayTry && server.rate == nil && !measured.savesBytes
                && observed.presumedSeconds(for: missing) >= Self.worthTrying
                && !recentlyTried.contains { $0.server == server.id }
            guard isFaster || isWorthTrying else { continue }
            onTrial = observed
            return .measure(server.id, count: trialSize(measured), isShared: !isFaster)
        }
        return nil
    }

    mutating func trialEnded(of id: SourceID, _ result: TrialResult, _ measured: Measurements, now: Instant)
        -> Verdict?
    {
        guard let observed = onTrial.take() else { return nil }
        switch result {
        case .skipped: recentlyTried.append((id, now))
        case .failed: rivals.removeAll { $0 == id }
        case .measured:
            let missing = (size - measured.received) * measured.sharers
            guard let server = measured.servers.first(where: { $0.id == id }),
                measured.ranking.outpaces(server, observed, for: missing)
            else { return nil }
            return .outpaced(observed, by: server)
        }
        return nil
    }

    private func trialSize(_ measured: Measurements) -> Int64 {
        let share = (size - measured.received) / Self.trialShare
        return min(size, max(Self.trialSizes.lowerBound, min(share, Self.trialSizes.upperBound)))
    }

    private func compare(with holder: SourceEstimate, count: Int64, _ measured: Measurements) -> Verdict? {
        guard let rate = pace.rate else { return nil }
        var neighbor = peers
        neighbor.rate = rate
        let missing = count - (measured.received - measured.initial)
        return measured.ranking.outpaces(holder, neighbor, for: missing)
            ? .outpaced(neighbor, by: holder) : nil
    }

    /// Returns the peers at the rate at which they deliver to all downloads, or nil if that is unknown or no server
    /// may replace them.
    private func observed(_ measured: Measurements, after elapsed: Double) -> SourceEstimate? {
        guard var rate = share(measured, after: elapsed).map({ $0 * Double(measured.sharers) }) else {
            return nil
        }
        if measured.savesBytes {
            // A delta may be slow because it is being computed. Only a slow link is a reason to give it up.
            guard let link = measured.peerRate else { return nil }
            rate = max(rate, link)
        } else if measured.sharers > 1, following == nil, let link = measured.peerRate {
            // A busy holder serves some downloads while others wait, so one download's share understates it.
            rate = max(rate, link)
        }
        var observed = peers
        observed.rate = rate
        return measured.ranking.mayPass(observed) ? observed : nil
    }

    /// Returns the bytes per second that this download receives.
    private func share(_ measured: Measurements, after elapsed: Double) -> Double? {
        if let following, following.lag > 0 {
            // A followed zone sends a piece at a time, and nothing before its first, so only the average is known. A
            // site on the path that has taken over first fetches the bytes that this node already has.
            let initial = following.sharesLinks ? 0 : measured.initial
            return Double(measured.received - initial + following.lag) / elapsed
        }
        if elapsed < Self.settlingTime, measured.sharers > 1, measured.neighbors > 0 { return nil }
        if let rate = pace.rate { return rate }
        // The rate that was measured earlier decides at the start, if the ranking could not use it.
        return wasUnranked && elapsed < 0.1 ? peers.rate.map { $0 / Double(measured.sharers) } : nil
    }
}
