import Gossip
import Support
import Upstream

/// The state machine that owns a download from its first request to its commit. Events and the time go in, and effects
/// come out, which `Transfer` performs. It has no clock, task or I/O of its own.
///
/// A download asks peers (`searching`) and then servers (`asking`), admits its readers, and is `receiving` from one
/// sender after another. `Reception.Ending` lists the reasons for leaving a sender, and `leave` says what follows each.
///
/// Invariants:
/// - Bytes are appended to others only if both belong to the same body. For a digest-named body, the digest
///   detects bad data. For any other, the bytes must come from the same resource at the same source, have
///   been compared, or be known to have the same digest.
/// - No reader is admitted until a source or a peer has agreed to serve the current request, even if bytes
///   are already on disk.
/// - Peers are tried before sources, at the start and after every interruption. Bytes from outside the zone,
///   from peers or sources, are fetched under the lease that came with the peers' response. A node that loses
///   the lease follows its new holder.
/// - Peers are passed over for a much faster source only until that source fails.
/// - Busy holders are asked again until the ranking leaves them, and after that while no source serves the body.
/// - A transfer without readers ends, unless little is missing. The received bytes are kept: on disk if the
///   digest is known, otherwise for `TransferPolicy.parkedFor`.
/// - If only ranges far beyond the contiguous prefix of a large body are read, only those ranges are fetched,
///   until much of the body has been requested.
/// - When the disk accepts no more writes, bytes are passed on in order, from one peer or source after another.
/// - Time in which this process did not run counts against no sender.
package struct PullPlan: Sendable {
    package typealias Instant = ContinuousClock.Instant

    /// The properties of the requested body and of its sources.
    package struct Body: Sendable {
        /// For each source, whether the next source may be tried after any failure.
        package var fallsBack: [Bool] = [false]
        package var isDigestNamed = false
        /// The size in bytes, if a trusted source gives it in advance.
        package var size: Int64?
        /// The maximum size in bytes.
        package var limit = Int64.max
        /// A body up to this size, in bytes, is fetched whole when a range of it is requested.
        package var fillLimit = Int64.max
        /// The first byte that the first reader needs.
        package var firstByte: Int64 = 0
        /// The number of bytes that the first reader needs; nil for the rest of the body.
        package var firstCount: Int64?
        /// Set if only this range is fetched, and not stored.
        package var window: Range<Int64>?
        /// Whether peers may be used.
        package var asksPeers = false
        /// Whether peers are asked only once the sources have failed.
        package var asksPeersLast = false
        /// Whether the client is in the middle of a pull, as shown by the manifest that this node served.
        package var isOfPull = false
        /// Whether the body is fetched to the end even without readers.
        package var isForNobody = false

        package init() {}
    }

    enum State {
        case starting
        /// The peers are being asked.
        case searching(localZoneFailed: Bool)
        /// A server is being asked.
        case asking(SourcePlan.Attempt)
        case discardingRemains
        case admittingReaders
        case comparing
        case findingPartial
        case receiving(Reception)
        /// All servers have failed, and are asked again.
        case pausing(until: Instant)
        case awaitingBusyHolders(until: Instant)
        /// No reader needs the next bytes.
        case parked(until: Instant)
        case ended
    }

    /// The bytes that the download has, and where they came from.
    struct Progress {
        var total: Int64?
        /// The end of the contiguous prefix processed so far.
        var offset: Int64 = 0
        /// When the readers were admitted, and the offset at that time.
        var begun: (at: Instant, offset: Int64)?
        /// Whether the bytes are only passed on, because the disk accepts no more writes.
        var isRelayed = false
        /// Whether an earlier transfer left a partial download.
        var hasRemains = false
        /// Whether a server resumed the body after earlier bytes.
        var isContinued = false
        /// Whether the bytes beyond the prefix may belong to another version than the one that the server now sends.
        var mayHaveOtherVersion = false
        var hasServerBytes = false
        var hasPeerBytes = false
        /// The digest that the peers report, for bytes that came only from peers.
        var peersDigest: Digest?
    }

    enum Lease: Equatable {
        case none
        case held(since: Instant)
        /// It has been granted to another node, and the download has not decided yet whether to follow that one.
        case lost(heldSince: Instant)
    }

    /// A timer that fires later than this shows that the process did not run.
    private static let longestDelay = Duration.milliseconds(300)

    let body: Body
    let policy: TransferPolicy
    var state = State.starting
    var progress = Progress()
    var demand = ReaderDemand()
    var sources: SourcePlan
    var peers: PeerTries
    var busyHolders = BusyHolders()
    var lease = Lease.none
    /// The server or the peers that have last agreed to supply the body; nil while servers are asked.
    var offer: SupplyOffer?
    private var timer: Instant?

    package init(_ body: Body, policy: TransferPolicy = TransferPolicy()) {
        self.body = body
        self.policy = policy
        sources = SourcePlan(
            fallsBack: body.fallsBack, isDigestNamed: body.isDigestNamed, isOfPull: body.isOfPull,
            policy: policy)
        peers = PeerTries(arePostponed: body.asksPeersLast)
        progress.isRelayed = body.window != nil
    }

    package mutating func handle(_ event: Event, now: Instant) -> [Effect] {
        if case .ended = state { return [] }
        var effects = handleInAnyState(event, now) ?? handleOutcome(event, now)
        effects += stopNeedlessRanges()
        if case let deadline = deadline(now), deadline != timer {
            timer = deadline
            effects.append(.setTimer(deadline))
        }
        return effects
    }

    /// Handles the events that are not the outcome of the current state's effect.
    private mutating func handleInAnyState(_ event: Event, _ now: Instant) -> [Effect]? {
        switch event {
        case .timerFired(let measured): return timerFired(measured, now)
        case .leaseLost:
            guard case .held(let since) = lease else { return [] }
            lease = .lost(heldSince: since)
            return changeReception(now) { _, _ in [] }
        case .lateHolder: peers.hasUntriedHolder = true
        case .displaced: if case .parked = state { return giveUp(.unwanted) }
        case .broke: return giveUp(.broken)
        case .trialEnded(let server, let result, let measured):
            return changeReception(now) { _, reception in
                reception.trialEnded(of: server, result, measured, now: now)
            }
        case .heldBack(let end):
            progress.hasPeerBytes = true
            sources.heldBack = end
        case .storeRefused: return storeRefused(now)
        case .readersChanged(let count):
            demand.readers = count
            return demandChanged(now)
        case .peerAsked:
            demand.peerAskedAt = now
            return resumeIfDue(now)
        case .wantsAll:
            if demand.isLazy { demand.asked = nil }
            return resumeIfDue(now)
        case .wantsRange(let range): return want(range, now) + resumeIfDue(now)
        case .rangeReceived(let range, let end): noteProgress(of: range, upTo: end)
        case .rangeEnded(let range, let hasFailed): return rangeEnded(range, hasFailed: hasFailed, now)
        default: return nil
        }
        return []
    }

    private mutating func handleOutcome(_ event: Event, _ now: Instant) -> [Effect] {
        switch (state, event) {
        case (.starting, .start(let contiguousEnd, let size)): return start(contiguousEnd, size, now)
        case (.discardingRemains, .dropped):
            progress.hasRemains = false
            progress.offset = 0
            progress.total = body.size
            sources.relinquish()
            return choose(now)

        case (.searching, .offered(let offer)): return offered(offer, now)
        case (.searching(let localZoneFailed), .notOffered(let isLeased, let isBusy)):
            // After the local zone has failed, its peers are not asked again, so keep their busy state.
            busyHolders.isBusy = isBusy || localZoneFailed && busyHolders.isBusy
            if isBusy, staysWithBusyHolders, let wait = awaitBusyHolders(now) { return wait }
            return askSources(now, isLeased: isLeased)
        case (.searching, .passedOver(let isLeased)):
            peers.pass()
            busyHolders.isBusy = false
            return askSources(now, isLeased: isLeased)

        case (.asking(let attempt), .answered(let answer)): return answered(answer, to: attempt, now)
        case (.asking, .failed(.refused(let refusal))) where refusal.status == 416 && mayDrop: return drop()
        case (.asking, .failed(let failure)):
            sources.failed(failure)
            return ask(now)

        case (.admittingReaders, .begun(isAdmitted: true)):
            progress.begun = (now, progress.offset)
            sources.hasReaders = true
            return proceed(now)
        case (.admittingReaders, .begun(isAdmitted: false)):
            peers.spendAll()
            progress.total = body.size
            return askSources(now)

        case (.comparing, .compared(let isSame)): return compared(isSame: isSame, now)
        case (.comparing, .failed(let failure)): return serverFailed(failure, now)
        case (.findingPartial, .foundPartial(let partial)): return foundPartial(partial, now)

        case (.receiving, .received(let extent)): return received(extent, now)
        case (.receiving, .supplyEnded(let supply, let outcome, let extent)):
            return supplyEnded(supply, outcome, extent, now)

        default: return giveUp(.unexpected(event.kind, state: String("\(state)".prefix { $0 != "(" })))
        }
    }

    private mutating func start(_ contiguousEnd: Int64?, _ size: Int64?, _ now: Instant) -> [Effect] {
        progress.hasRemains = contiguousEnd != nil
        if let size, let listed = body.size, size != listed { return drop() }
        progress.total = body.size ?? size
        // Even if the body is complete, request its last byte: a source or peer must confirm that this
        // client may read it.
        let last = progress.total.map { max(0, $0 - 1) } ?? .max
        progress.offset = body.window?.lowerBound ?? min(contiguousEnd ?? 0, last)
        return choose(now)
    }

    // MARK: time

    /// The failure of the servers, while the download pauses for them to become reachable.
    var awaitedOutage: UpstreamFailure? { if case .pausing = state { sources.outage } else { nil } }

    private func deadline(_ now: Instant) -> Instant? {
        switch state {
        case .pausing(let end), .awaitingBusyHolders(let end), .parked(let end): return end
        case .receiving(let reception):
            let expiry = demand.readers == 0 && demand.isWanted(now) ? demand.peerExpiry : nil
            guard let review = reception.nextReview else { return expiry }
            return min(review, expiry ?? review)
        default: return nil
        }
    }

    private mutating func timerFired(_ measured: Measurements, _ now: Instant) -> [Effect] {
        // A timer that has been replaced may still fire.
        guard let due = timer, now >= due else { return [] }
        timer = nil
        let pause = now - due > Self.longestDelay ? now - due : .zero
        busyHolders.skip(pause)
        switch state {
        case .pausing: return pauseEnded(now)
        case .awaitingBusyHolders: return askBusyHoldersAgain(measured, now)
        case .parked: return demand.isWanted(now) ? park(now) : giveUp(.unwanted)
        default:
            return changeReception(now) { plan, reception in
                reception.skip(pause, now: now)
                // Readers may have seen a server's bytes that are still being written. Their event follows.
                let isCountKnown = plan.isFromPeers || !measured.isWriting
                let received = max(measured.received, plan.progress.offset)
                if isCountKnown, plan.isAbandoned(received: received, now) { reception.end(.unwanted) }
                return reception.review(measured, now: now)
            }
        }
    }

    // MARK: the end

    /// Whether an earlier transfer left a partial download that has no readers yet.
    var mayDrop: Bool { progress.hasRemains && progress.begun == nil }

    mutating func drop() -> [Effect] {
        state = .discardingRemains
        return [.drop]
    }

    /// Whether the download has all of the bytes that it is to fetch.
    var isComplete: Bool { progress.offset == body.window?.upperBound ?? progress.total }

    mutating func finish() -> [Effect] {
        state = .ended
        return [.finish(size: progress.offset)]
    }

    mutating func giveUp(_ end: End) -> [Effect] {
        state = .ended
        return [.giveUp(end)]
    }
}
