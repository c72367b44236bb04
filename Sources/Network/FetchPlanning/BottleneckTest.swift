internal import Gossip

/// Finds out whether the holders in other zones add up, or only share one link with the nearest of them.
///
/// It measures all of them together, and then pauses the farther ones for a moment. If the nearest takes over their
/// rate, they stay unused, because their bytes would cross more links for nothing.
struct BottleneckTest: Sendable {
    /// The deliveries of all peers up to a moment.
    private struct Mark: Sendable {
        let at: GossipTime
        let progress: [FetchPeer.Progress]

        init(_ peers: [FetchPeer], now: GossipTime) { (at, progress) = (now, peers.map(\.progress)) }

        /// Returns the rate of a peer since the mark, or nil if too little has arrived.
        func rate(of peer: Int, in peers: [FetchPeer]) -> Double? {
            guard peer < progress.count, progress[peer].bytes > 0 else { return nil }
            let (before, after) = (progress[peer], peers[peer].progress)
            guard after.bytes - before.bytes >= 2 * FetchPeer.smallPart, after.at > before.at else {
                return nil
            }
            return Double(after.bytes - before.bytes) / (after.at - before.at).inSeconds
        }
    }

    /// The rates while all peers were sending.
    private struct Rates: Sendable {
        let nearest: Double
        let others: Double
    }

    private enum Phase: Sendable {
        case starting
        case together(Mark)
        /// The farther peers answer their last requests.
        case draining(Rates)
        case alone(Rates, Mark)
        case shared(Rates, until: GossipTime)
        case separate
    }

    private var phase = Phase.starting
    private var nearest: Int?
    /// The time after which a shared link is tested again.
    private var pause = Duration.seconds(4)

    /// The peer that has just been found to fill the link. The caller resets it.
    var finding: Int?

    /// The peer for which the other remote peers are set aside at present.
    var preferred: Int? {
        switch phase {
        case .draining, .alone, .shared: nearest
        case .starting, .together, .separate: nil
        }
    }

    /// - Parameters:
    ///   - nearest: the position of the nearest remote peer that has the whole body.
    ///   - missing: the bytes that have not arrived.
    mutating func advance(_ peers: [FetchPeer], nearest: Int?, missing: Int64, now: GossipTime) {
        if nearest != self.nearest {
            (phase, self.nearest) = (.starting, nearest)
            if let known = nearest.map({ peers[$0].estimate }), known.fillsLink, let rate = known.rate {
                // The known rate is that of all transfers together.
                phase = .shared(Rates(nearest: rate / 3, others: 0), until: now + pause)
            }
        }
        guard let nearest else { return }
        let others = peers.indices.filter {
            $0 != nearest && peers[$0].isRemote && !peers[$0].pending.isEmpty
        }
        let trip = peers[nearest].roundTrip
        switch phase {
        case .starting:
            // Over a long round trip, the rate keeps growing for seconds.
            let isReady = { (peer: Int) in
                peers[peer].roundTrip < 0.05 ? peers[peer].isProven : peers[peer].hasSteadyRate
            }
            if isReady(nearest), others.contains(where: isReady) {
                phase = .together(Mark(peers, now: now))
            }
        case .together(let mark):
            let farthest = others.map { peers[$0].roundTrip }.max() ?? 0
            let span = (now - mark.at).inSeconds
            guard span >= max(0.08, 2 * farthest), let own = mark.rate(of: nearest, in: peers) else { return }
            let rates = Rates(
                nearest: own, others: others.reduce(0) { $0 + (mark.rate(of: $1, in: peers) ?? 0) })
            // The pause costs time if the links are separate. Peers at one distance rarely lie behind each other.
            let least = max(0.1, 2 * trip) * (farthest > trip * 1.4 + 0.002 ? 2 : 30)
            let isWorthwhile = Double(missing) / (own + rates.others) > least
            if isWorthwhile, rates.others > own / 5, rates.others < own * 3 * Double(others.count) {
                phase = .draining(rates)
            } else if span > 1 {
                phase = .starting
            }
        case .draining(let rates):
            if others.isEmpty { phase = .alone(rates, Mark(peers, now: now)) }
        case .alone(let rates, let mark):
            guard (now - mark.at).inSeconds >= max(0.08, 2 * trip),
                let own = mark.rate(of: nearest, in: peers)
            else { break }
            phase = own >= rates.nearest + rates.others / 2 ? .shared(rates, until: now + pause) : .separate
            if case .shared = phase { finding = nearest }
        case .shared(let rates, let until):
            guard now >= until || peers[nearest].rate(now: now) < rates.nearest / 2 else { return }
            (phase, pause) = (.starting, pause * 4)
        case .separate: break
        }
        if preferred != nil, peers[nearest].isOverdue(now: now) { phase = .starting }
    }
}
