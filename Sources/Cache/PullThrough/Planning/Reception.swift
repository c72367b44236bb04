import FetchPlanning
import Upstream

/// The part of a `PullPlan` during which one sender supplies bytes: a server, peers, or a neighbor's unfinished
/// download. It starts and stops the supplies, and records why it ends before it stops them.
package struct Reception: Sendable {
    package typealias Instant = ContinuousClock.Instant
    typealias Effect = PullPlan.Effect

    package enum Supply: Sendable, CaseIterable {
        /// The body's own bytes, as a stream or in pieces.
        case plain
        /// The search for bases, and the request to peers for a delta. It yields no bytes.
        case negotiation
        /// The bytes that are rebuilt from a delta or from missing chunks.
        case delta
    }

    /// How a supply has ended.
    package enum Outcome: Sendable, Equatable {
        /// It has no more bytes. For a negotiation, there is no delta.
        case exhausted
        case stopped
        case deltaOffered(isDoubtful: Bool)
        /// A server or the sender of a delta has failed.
        case failed(UpstreamFailure)
        case peersFailed(isBusy: Bool)
        /// Its bytes differ from those that the download has at the same offsets.
        case differs
        case broken
    }

    /// Why a download leaves a sender.
    package enum Ending: Sendable, Equatable {
        case exhausted
        case failed(UpstreamFailure)
        case peersFailed(isBusy: Bool)
        case differs
        case broken
        /// Another source would deliver the rest much sooner.
        case outpaced(SourceEstimate, by: SourceEstimate)
        /// Another node fetches the body for the zone.
        case leaseLost
        /// Peers or range requests have already fetched the next bytes.
        case reachedStoredBytes
        /// The readers have gone, and too much is missing to finish without them.
        case unwanted
    }

    private enum Delta {
        case none
        /// Neighbors send plain bytes, and are asked for a delta if they turn out to be slow.
        case possible
        case negotiating(knownRate: Double?)
        case running(DeltaRace)
    }

    /// The time between two reviews while a decision is imminent, and afterwards.
    private static let shortInterval = Duration.milliseconds(25)
    private static let longInterval = Duration.milliseconds(100)
    /// How long a server may send nothing while peers could continue instead.
    private static let silenceLimit = Duration.seconds(2)
    /// How long a peer's interrupted delta is retried before other peers and sources are considered.
    private static let resumeWindow = Duration.seconds(20)
    private static let resumeInterval = Duration.milliseconds(500)

    let offer: SupplyOffer
    private let size: Int64?
    private(set) var start: Instant
    private(set) var ending: Ending?
    /// The sink's bytes as last reported.
    private(set) var extent: SinkExtent?
    /// When the supplies' speed is reviewed next; nil if no decision depends on it.
    private(set) var nextReview: Instant?

    private var wanted: Set<Supply> = []
    private var running: Set<Supply> = []
    private var stopping: Set<Supply> = []
    private var delta = Delta.none
    private var watch: PeerWatch?
    private var limitsSilence: Bool
    private var lastProgress: Instant
    /// When an interrupted delta is started again.
    private var resumesAt: Instant?

    /// - Parameter limitsSilence: whether a short silence of the server counts as a failure.
    init(_ offer: SupplyOffer, size: Int64?, watch: PeerWatch?, limitsSilence: Bool = false, now: Instant) {
        self.offer = offer
        self.size = size
        self.watch = watch
        self.limitsSilence = limitsSilence
        start = now
        lastProgress = now
        wanted = [.plain]
        switch offer {
        case .server(let server) where server.delta != .none:
            delta = .running(DeltaRace(isDoubtful: false, knownRate: nil))
            wanted = server.delta == .paced ? [.plain, .delta] : [.delta]
        case .peers(let peers) where peers.mayRebuild && peers.isRemote:
            delta = .negotiating(knownRate: peers.estimate?.rate)
            wanted = [.negotiation]
        case .peers(let peers) where peers.mayRebuild && watch != nil: delta = .possible
        default: break
        }
        if needsReviews { nextReview = now }
    }

    /// Whether all supplies have ended.
    var isOver: Bool { ending != nil && running.isEmpty }

    private var isFromServer: Bool { if case .server = offer { true } else { false } }

    // MARK: events

    /// Stops all supplies. The first reason stands.
    mutating func end(_ reason: Ending) {
        ending = ending ?? reason
        wanted = []
        nextReview = nil
    }

    mutating func note(_ extent: SinkExtent, _ now: Instant) {
        self.extent = extent
        lastProgress = now
    }

    mutating func reviewSoon(_ now: Instant) { if ending == nil { nextReview = now } }

    /// Leaves out time in which this process did not run.
    mutating func skip(_ pause: Duration, now: Instant) {
        start += pause
        lastProgress = min(lastProgress + pause, now)
        watch?.skip(pause)
        guard case .running(var race) = delta else { return }
        race.skip(pause)
        delta = .running(race)
    }

    /// Bytes that are only passed on arrive at the pace of their readers, which says nothing about the sender.
    mutating func stopMeasuring() {
        watch = nil
        limitsSilence = false
        if case .possible = delta { delta = .none }
    }

    mutating func supplyEnded(_ supply: Supply, _ outcome: Outcome, _ extent: SinkExtent, now: Instant)
        -> [Effect]
    {
        running.remove(supply)
        if extent.end >= self.extent?.end ?? 0 { self.extent = extent }
        let wasStopped = stopping.remove(supply) != nil
        if outcome == .broken || outcome == .differs {
            end(.broken)
            ending = outcome == .differs ? .differs : .broken
        }
        guard ending == nil, !wasStopped else { return [] }
        wanted.remove(supply)
        switch (supply, outcome) {
        case (.negotiation, .deltaOffered(let isDoubtful)): beginDelta(isDoubtful: isDoubtful, now)
        case (.negotiation, .exhausted):
            delta = .none
            wanted.insert(.plain)
        case (.delta, .exhausted) where extent.end != size: return abandonDelta()
        case (_, .exhausted): end(.exhausted)
        case (_, .failed(let failure)) where isFromServer: end(.failed(failure))
        case (.delta, .failed): return resumeDelta(now)
        case (.plain, .peersFailed) where race?.isDoubtful == false:
            // The sender may not have the plain bytes yet.
            return [.steerDelta(.continueAlone)]
        case (_, .peersFailed(let isBusy)): end(.peersFailed(isBusy: isBusy))
        default: end(.peersFailed(isBusy: false))
        }
        return []
    }

    mutating func trialEnded(
        of server: SourceID, _ result: PeerWatch.TrialResult, _ measured: Measurements, now: Instant
    ) -> [Effect] {
        guard ending == nil else { return [] }
        return follow(watch?.trialEnded(of: server, result, measured, now: now))
    }

    /// Compares the supplies with each other and with other sources.
    mutating func review(_ measured: Measurements, now: Instant) -> [Effect] {
        guard ending == nil else { return [] }
        var effects = follow(watch?.review(measured, now: now))
        reviewSilence(measured, now)
        guard ending == nil else { return effects }
        if case .possible = delta, let rate = slowNeighborRate(measured) {
            delta = .negotiating(knownRate: rate)
            wanted.insert(.negotiation)
        }
        effects += reviewDelta(measured, now)
        let isImminent = now - start < .seconds(1) || race?.isPaced == true
        nextReview = needsReviews ? now + (isImminent ? Self.shortInterval : Self.longInterval) : nil
        return effects
    }

    /// Starts and stops supplies until those that are wanted run.
    mutating func reconcile() -> [Effect] {
        var effects: [Effect] = []
        for supply in Supply.allCases {
            let isWanted = wanted.contains(supply)
            if isWanted, running.insert(supply).inserted {
                effects.append(.start(supply))
            } else if !isWanted, running.contains(supply), stopping.insert(supply).inserted {
                effects.append(.stop(supply))
            } else {
                continue
            }
            if supply == .plain, race != nil { effects.append(.steerDelta(.plainRuns(isWanted))) }
        }
        return effects
    }

    // MARK: speed

    private var needsReviews: Bool {
        if limitsSilence || watch?.hasRivals == true { return true }
        switch delta {
        case .none, .negotiating: return false
        case .possible: return true
        case .running(let race): return race.isPaced || !isFromServer
        }
    }

    private mutating func follow(_ verdict: PeerWatch.Verdict?) -> [Effect] {
        switch verdict {
        case .measure(let server, let count, let isShared):
            return [.measure(server, count: count, isShared: isShared)]
        case .outpaced(let peers, let rival): end(.outpaced(peers, by: rival))
        case nil: break
        }
        return []
    }

    private mutating func reviewSilence(_ measured: Measurements, _ now: Instant) {
        guard limitsSilence, case .server(let server) = offer else { return }
        // A transfer that yields to clients, and a delta, may be silent for longer.
        if measured.isWriting || !measured.isClientWaiting || race != nil { lastProgress = now }
        guard now - lastProgress >= Self.silenceLimit else { return }
        end(.failed(.unreachable(upstream: server.name, reason: "it has sent nothing for 2 seconds")))
    }

    /// Returns the rate of neighbors if a delta is likely to be sooner than their plain bytes.
    private func slowNeighborRate(_ measured: Measurements) -> Double? {
        guard let size, measured.isClientWaiting, let rate = watch?.rate ?? measured.peerRate else {
            return nil
        }
        return rate < Pacer.slowRate && Double(size - measured.received) > 2 * rate ? rate : nil
    }

    // MARK: deltas

    private var race: DeltaRace? { if case .running(let race) = delta { race } else { nil } }

    private mutating func beginDelta(isDoubtful: Bool, _ now: Instant) {
        guard case .negotiating(let knownRate) = delta else { return }
        delta = .running(DeltaRace(isDoubtful: isDoubtful, knownRate: knownRate))
        wanted.insert(.delta)
        lastProgress = now
        nextReview = now
    }

    private mutating func reviewDelta(_ measured: Measurements, _ now: Instant) -> [Effect] {
        guard var race, let progress = measured.delta, let size else { return [] }
        let (step, commands) = race.review(measured, of: progress, size: size)
        delta = .running(race)
        let effects = commands.map(Effect.steerDelta)
        if step == .plain { return effects + abandonDelta() }
        if step == .delta { wanted.remove(.plain) } else { wanted.insert(.plain) }
        if let due = resumesAt, now >= due {
            resumesAt = nil
            wanted.insert(.delta)
        }
        return effects
    }

    private mutating func resumeDelta(_ now: Instant) -> [Effect] {
        guard now - lastProgress < Self.resumeWindow else {
            end(.peersFailed(isBusy: false))
            return []
        }
        if race?.isDoubtful == true { return abandonDelta() }
        resumesAt = now + Self.resumeInterval
        return [.steerDelta(.continueAlone)]
    }

    private mutating func abandonDelta() -> [Effect] {
        delta = .none
        wanted = [.plain]
        return [.steerDelta(.abandon)]
    }
}
