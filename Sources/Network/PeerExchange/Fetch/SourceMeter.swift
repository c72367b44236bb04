package import Bandwidth
package import FetchPlanning
package import Gossip
package import Support
internal import Synchronization

/// This node's measurements of all its sources, and its recent choices among them.
package final class SourceMeter: Sendable {
    /// The sources that were considered for one body, and what they sent.
    package struct Choice: Sendable {
        package let at: ContinuousClock.Instant
        /// The bytes for which the sources were ranked.
        package var size: Int64 = 0
        /// False if no peers were considered.
        package var isRanked = false
        /// Whether a neighbor has placed the body here as a copy for the zone.
        package var isCopy = false
        /// The best sources in order, as they were estimated at the time.
        package var ranking: [SourceEstimate] = []
        package var savesBytes = false
        package var isMetered = false
        /// The peers that turned out to be too slow, and the server that replaced them, as measured then.
        package var outpaced: (peers: SourceEstimate, by: SourceEstimate)?
        /// The bytes that each source has sent.
        package var served: [SourceID: Int64] = [:]
        /// Set if the body was rebuilt from less than its bytes.
        package var reduction: Reduction?

        /// The sources and the bytes that have crossed their links, the largest share first.
        package var senders: [(source: SourceID, bytes: Int64)] {
            // The bytes that a server has served include the output of its delta.
            served.merging(reduction?.received ?? [:]) { $1 }.filter { $0.value > 0 }
                .map { (source: $0.key, bytes: $0.value) }.sorted { $0.bytes > $1.bytes }
        }
    }

    /// A transfer of a delta or of missing chunks.
    package struct Reduction: Sendable {
        package enum Method: String, Sendable { case delta, chunks }

        package var method: Method
        /// The bytes that have crossed the link from each source.
        package var received: [SourceID: Int64]

        package init(_ method: Method, received: [SourceID: Int64]) {
            (self.method, self.received) = (method, received)
        }
    }

    /// An outstanding request, which counts as busy time of its source until it is released.
    package final class Request: Sendable {
        private let meter: SourceMeter
        private let source: SourceID

        fileprivate init(_ meter: SourceMeter, _ source: SourceID) {
            (self.meter, self.source) = (meter, source)
        }

        deinit { meter.update(source) { $0.rate.end(now: $1) } }

        package func received(_ count: Int) {
            meter.update(source) { $0.rate.received(Int64(count), now: $1) }
        }
    }

    private struct Link {
        var rate = RateEstimate()
        /// The time until a server began its last response, or the round trip to a member.
        var responseTime: Duration?
        /// The round trip to a server, and when it was measured.
        var roundTrip: (time: Duration, at: GossipTime)?
        /// The zone of a member that is not a neighbor.
        var remoteZone: Zone?
        /// When a member was last ranked or has last replied.
        var lastUse = GossipTime()
        /// The time until which a member is taken to fill a link that it shares with farther zones.
        var fillsLinkUntil = GossipTime()
        var lastTrial: GossipTime?
    }

    private static let rankingLimit = 12
    /// The least time between two trials of one server.
    private static let trialPause = Duration.seconds(60)

    private let clock: any MonotonicClock
    private let start: ContinuousClock.Instant
    private let bandwidth: BandwidthLimiter?
    private let isMetered = Atomic(false)
    private let links = Mutex<[SourceID: Link]>([:])
    /// The fastest measured member of each other zone. Changed only while `links` is locked.
    private let fastest = Mutex<[Zone: SourceID]>([:])
    private let lastPruning = Mutex(GossipTime())
    private let choices = Mutex(ExpiringCache<ContentRequest.Subject, Choice>(limit: 2048))

    package init(bandwidth: BandwidthLimiter? = nil, clock: any MonotonicClock = ContinuousClock()) {
        self.bandwidth = bandwidth
        self.clock = clock
        start = clock.now
    }

    package var now: GossipTime { GossipTime() + (clock.now - start) }

    package func configure(isMetered: Bool) { self.isMetered.store(isMetered, ordering: .relaxed) }

    package var isLinkMetered: Bool { isMetered.load(ordering: .relaxed) }

    /// The ranking under the current settings.
    package var ranking: SourceRanking {
        SourceRanking(savesBytes: isLinkMetered || bandwidth?.rate ?? 0 > 0)
    }

    // MARK: measurements

    package func begin(at source: SourceID) -> Request {
        update(source) { link, now in
            let roundTrip = link.roundTrip.flatMap { now - $0.at < RateEstimate.lifetime ? $0.time : nil }
            link.rate.begin(roundTrip: roundTrip ?? .zero, now: now)
        }
        return Request(self, source)
    }

    /// Records bytes that share the link with a server's responses. They count only while a `Request` keeps it in use.
    package func noteBytes(_ count: Int, from source: SourceID) {
        links.withLock { $0[source]?.rate.received(Int64(count), now: now) }
    }

    /// Records the round trip to a server, which tells its slow start from its link.
    package func noteRoundTrip(_ time: Duration, to source: SourceID) {
        update(source) { $0.roundTrip = (time, $1) }
    }

    /// Records a reply of `count` bytes that has just arrived from a member.
    package func noteReply(
        _ count: Int, _ evidence: RateEstimate.Evidence, from node: NodeID, asked: GossipTime
    ) {
        guard count >= RateEstimate.smallestReply else { return }
        let (id, now) = (SourceID.member(node), now)
        links.withLock { links in
            var link = links[id] ?? Link()
            link.rate.replied(count, evidence, asked: asked, roundTrip: link.responseTime ?? .zero, now: now)
            link.lastUse = now
            links[id] = link
            guard let zone = link.remoteZone, let rate = link.rate.measurement(now: now)?.rate else { return }
            let best = fastest.withLock { $0[zone] }.flatMap { links[$0]?.rate.measurement(now: now)?.rate }
            if rate > best ?? 0 { fastest.withLock { $0[zone] = id } }
        }
    }

    /// Records that farther zones add nothing to a member, so that the next transfers need not find that out again.
    package func noteFilledLink(by node: NodeID) {
        update(.member(node)) { $0.fillsLinkUntil = $1 + .seconds(60) }
    }

    /// Forgets the members that have not been used for as long as a measurement lasts.
    private func prune(now: GossipTime) {
        let isDue = lastPruning.withLock { last in
            guard now - last >= RateEstimate.lifetime else { return false }
            last = now
            return true
        }
        guard isDue else { return }
        links.withLock { links in
            links = links.filter { $0.key.node == nil || now - $0.value.lastUse < RateEstimate.lifetime }
            fastest.withLock { $0 = $0.filter { links[$0.value] != nil } }
        }
    }

    /// Records the time until a server began a response.
    package func noteResponse(of source: SourceID, after time: Duration) {
        update(source) { link, _ in link.responseTime = time }
    }

    /// Records a rate that the caller has measured itself.
    package func note(rate: Double, of source: SourceID) { update(source) { $0.rate.record(rate, now: $1) } }

    /// Discards the rate of a server that has failed.
    package func forgetRate(of source: SourceID) { update(source) { link, _ in link.rate.forget() } }

    /// Returns whether the caller may measure a server now. Concurrent transfers share one trial.
    package func beginTrial(of source: SourceID) -> Bool {
        update(source) { link, now in
            guard link.lastTrial.map({ now - $0 >= Self.trialPause }) ?? true else { return false }
            link.lastTrial = now
            return true
        }
    }

    /// Returns a source's bytes per second and the age of the measurement, or nil if there is no recent one.
    package func measurement(of source: SourceID) -> (rate: Double, age: Duration)? {
        links.withLock { $0[source]?.rate.measurement(now: now) }
    }

    /// Returns a server's latest steady rate in bytes per second, and when it was measured.
    package func steadyRate(of source: SourceID) -> (rate: Double, at: ContinuousClock.Instant)? {
        links.withLock { $0[source]?.rate.steady }.map { ($0.rate, start + ($0.at - GossipTime())) }
    }

    /// The servers that this node has fetched from.
    package var servers: [SourceID] { links.withLock { $0.keys.filter { $0.node == nil } } }

    /// Returns the estimate of a member. An unmeasured member of another zone has the best rate of that zone, whose
    /// members share a link.
    package func estimate(of member: PeerStanding) -> SourceEstimate {
        let (id, now) = (SourceID.member(member.node), now)
        prune(now: now)
        let rate: Double? = links.withLock { links in
            var link = links[id] ?? Link()
            (link.responseTime, link.lastUse) = (member.roundTrip, now)
            link.remoteZone = member.isNeighbor ? nil : member.zone
            links[id] = link
            if let own = link.rate.measurement(now: now) { return own.rate }
            return link.remoteZone.flatMap { zone in fastest.withLock { $0[zone] } }
                .flatMap { links[$0]?.rate.measurement(now: now)?.rate }
        }
        var estimate = SourceEstimate(
            id, member.isNeighbor ? .neighbor : .otherZone, roundTrip: member.roundTrip, rate: rate,
            place: member.place, isDemoted: member.isDemoted)
        estimate.fillsLink = links.withLock { $0[id].map { now < $0.fillsLinkUntil } ?? false }
        return estimate
    }

    package func estimate(ofServer name: String, _ kind: SourceEstimate.Kind) -> SourceEstimate {
        let link = links.withLock { $0[.server(name)] }
        return SourceEstimate(
            .server(name), kind, roundTrip: link?.responseTime, rate: link?.rate.measurement(now: now)?.rate)
    }

    private func update<Value>(_ source: SourceID, _ change: (inout Link, GossipTime) -> Value) -> Value {
        links.withLock { change(&$0[source, default: Link()], now) }
    }

    // MARK: choices

    /// Records the ranking with which the transfer of a body begins or resumes.
    package func noteRanking(_ ranked: [SourceEstimate], of subject: ContentRequest.Subject, size: Int64) {
        let (savesBytes, isMetered) = (ranking.savesBytes, isLinkMetered)
        // The servers stay, because a setting may be the reason why they were not asked.
        let kept = ranked.enumerated().filter { $0 < Self.rankingLimit || $1.id.node == nil }.map(\.element)
        changeChoice(for: subject) { choice in
            (choice.isRanked, choice.size, choice.ranking) = (true, size, kept)
            (choice.savesBytes, choice.isMetered) = (savesBytes, isMetered)
        }
    }

    /// Records a body that has arrived as a copy for the zone.
    package func noteCopy(of subject: ContentRequest.Subject, size: Int64, from node: NodeID) {
        forgetChoice(for: subject)
        changeChoice(for: subject) { ($0.isCopy, $0.served) = (true, [.member(node): size]) }
    }

    /// Changes the choice for a body, or begins one.
    package func changeChoice(for subject: ContentRequest.Subject, _ change: (inout Choice) -> Void) {
        choices.withLock { choices in
            var choice = choices.value(for: subject, now: clock.now) ?? Choice(at: clock.now)
            change(&choice)
            choices.set(choice, for: subject, until: choice.at + .seconds(7 * 86_400))
        }
    }

    /// Discards the choice of an earlier download of a body.
    package func forgetChoice(for subject: ContentRequest.Subject) { choices.withLock { $0.remove(subject) } }

    package func choice(for subject: ContentRequest.Subject) -> Choice? {
        choices.withLock { $0.value(for: subject, now: clock.now) }
    }
}
