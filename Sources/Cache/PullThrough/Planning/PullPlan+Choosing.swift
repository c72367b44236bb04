import Support
import Upstream

/// Chooses the next sender: peers if they may continue the received bytes, and servers otherwise.
extension PullPlan {
    mutating func choose(_ now: Instant) -> [Effect] {
        guard mayAskPeers, peers.hasTriesLeft else { return askSources(now) }
        return askPeers(localZoneFailed: peers.hasLocalZoneFailed)
    }

    // MARK: peers

    var mayAskPeers: Bool {
        guard body.asksPeers else { return false }
        // A node that passes a server's bytes on has no lease any more, and its neighbors may be following it.
        if progress.isRelayed { return body.isDigestNamed && !progress.hasServerBytes }
        return body.isDigestNamed || sources.current == nil
    }

    /// Whether peers that were passed over could continue the body.
    var mayReturnToPeers: Bool { peers.arePassedOver && mayAskPeers }

    mutating func askPeers(localZoneFailed: Bool = false) -> [Effect] {
        state = .searching(localZoneFailed: localZoneFailed)
        return [.askPeers(localZoneFailed: localZoneFailed)]
    }

    mutating func offered(_ found: SupplyOffer.Peers, _ now: Instant) -> [Effect] {
        guard continuesBody(found) else {
            busyHolders.isBusy = false
            return askSources(now, isLeased: found.isLeased)
        }
        offer = .peers(found)
        lease = found.isLeased ? .held(since: now) : .none
        progress.peersDigest = found.digest
        progress.total = progress.total ?? found.size
        return proceed(now)
    }

    private func continuesBody(_ found: SupplyOffer.Peers) -> Bool {
        guard found.size == nil || progress.total == nil || found.size == progress.total else { return false }
        return body.isDigestNamed || !progress.hasPeerBytes
            || found.digest != nil && found.digest == progress.peersDigest
    }

    // MARK: busy holders

    /// Whether busy holders are still preferred to servers.
    var staysWithBusyHolders: Bool { !busyHolders.areLeft && !peers.arePassedOver }

    /// Releases the lease, so that others can fetch the body, and waits. Returns nil if there is no point in waiting.
    mutating func awaitBusyHolders(_ now: Instant) -> [Effect]? {
        guard mayAskPeers, !body.isForNobody,
            let pause = busyHolders.nextPause(now, within: policy.retryWindow)
        else { return nil }
        state = .awaitingBusyHolders(until: now + pause)
        lease = .none
        return [.closeSource, .releaseLease]
    }

    mutating func askBusyHoldersAgain(_ measured: Measurements, _ now: Instant) -> [Effect] {
        let goesOnAlone = progress.begun != nil && continuesWithoutReaders(received: progress.offset)
        guard demand.isWanted(now) || goesOnAlone else { return endOrPark(now) }
        peers.wasCut = peers.wasCut || sources.isOutage
        peers.renew()
        sources.relinquish()
        // Half of the retry window is left for the servers.
        let limit = progress.begun == nil ? BusyHolders.responseTimeout : policy.retryWindow / 2
        let missing = progress.total.map { $0 - progress.offset }
        guard busyHolders.review(measured, missing: missing, limit: limit, now: now) else {
            return choose(now)
        }
        peers.leaveLocalZone()
        return [.leaveBusyHolders] + choose(now)
    }

    // MARK: servers

    mutating func askSources(_ now: Instant, isLeased: Bool = false) -> [Effect] {
        offer = nil
        lease = isLeased ? .held(since: now) : .none
        return ask(now)
    }

    mutating func ask(_ now: Instant) -> [Effect] {
        let hasUntriedPeers = peers.areUntried && mayAskPeers
        switch sources.next(from: progress.offset, now: now) {
        case .ask(var attempt):
            attempt.to = body.window?.upperBound
            // Probe the size first: it decides how much of the body is fetched for a range far beyond the
            // contiguous prefix.
            if body.isDigestNamed, sources.current == nil, wantsOnlyRange { attempt.to = attempt.from + 1 }
            state = .asking(attempt)
            return [.ask(attempt)]
        case .wait where hasUntriedPeers && !peers.arePostponed, .giveUp where hasUntriedPeers:
            peers.restore()
            return askPeers()
        case .wait(let pause):
            if let wait = awaitBusyHolders(now) { return wait }
            state = .pausing(until: now + pause)
            return []
        case .giveUp(let failure):
            if let other = sources.differing { return giveUp(.contradicted(by: other, at: progress.offset)) }
            return awaitBusyHolders(now) ?? giveUp(busyHolders.isBusy ? .busy(failure) : .failed(failure))
        }
    }

    mutating func pauseEnded(_ now: Instant) -> [Effect] {
        // No other reader can join a window.
        if body.window != nil, demand.readers == 0 { return giveUp(.unwanted) }
        guard sources.isOutage else { return ask(now) }
        peers.wasCut = true
        peers.renew()
        return choose(now)
    }

    mutating func serverFailed(_ failure: UpstreamFailure, _ now: Instant) -> [Effect] {
        if peers.arePassedOver { peers.restore() }
        sources.failed(failure)
        return choose(now)
    }

    mutating func answered(_ answer: SupplyOffer.Server, to attempt: SourcePlan.Attempt, _ now: Instant)
        -> [Effect]
    {
        if answer.isNode { sources.nodes.insert(attempt.source) }
        let wasCut = exchange(&peers.wasCut, with: false)
        if wasCut, lease == .none, body.asksPeers, body.isDigestNamed, !progress.isRelayed {
            // When the WAN link recovers, all nodes get a response at the same time. Only one of them should
            // continue.
            peers.renewAfterOutage()
            sources.relinquish()
            return askPeers()
        }
        let total = progress.total
        // No digest verifies a window, so the response must be of the whole body's size, unlike a captive portal's.
        if body.window != nil, answer.total != total, answer.total != nil || answer.offset == 0 {
            sources.failed(
                .unusable(upstream: answer.name, reason: "the response is for a body of another size"))
            return ask(now)
        }
        let hasOtherSize = body.size == nil && total != nil && answer.total != nil && answer.total != total
        if hasOtherSize, mayDrop { return drop() }
        // The bytes before a window are skipped. Others that were passed on cannot be compared any more.
        let continues = answer.offset == progress.offset || body.window != nil
        guard !hasOtherSize, answer.offset == 0 || sources.accepts(answer.validator),
            continues || !progress.isRelayed
        else {
            sources.differs()
            return ask(now)
        }
        let isOtherResource =
            attempt.source != sources.current || answer.offset == 0 && answer.validator != sources.validator
        if isOtherResource, sureEnd != nil { progress.mayHaveOtherVersion = true }
        let isProbe = attempt.to != nil && body.window == nil
        progress.total = total ?? answer.total
        progress.isContinued = progress.isContinued || answer.offset > 0
        if continues || isProbe {
            sources.gives(validator: answer.offset == 0 ? answer.validator : sources.validator)
        }
        offer = .server(answer)
        demand.isLazy =
            wantsOnlyRange && progress.total ?? 0 > body.fillLimit
            && (body.isDigestNamed || answer.validator != nil)
        if isProbe, !demand.isLazy, progress.total.map({ $0 > progress.offset + 1 }) ?? true {
            sources.relinquish()
            return ask(now)
        }
        return proceed(now)
    }

    mutating func compared(isSame: Bool, _ now: Instant) -> [Effect] {
        guard isSame, case .server(var answer) = offer else {
            sources.differs()
            return ask(now)
        }
        sources.gives(validator: answer.validator)
        answer.offset = progress.offset
        offer = .server(answer)
        return proceed(now)
    }

    /// Takes the next step toward receiving the bytes that peers or a server have offered.
    mutating func proceed(_ now: Instant) -> [Effect] {
        guard progress.begun != nil else {
            state = .admittingReaders
            return [.begin(size: progress.total)]
        }
        if demand.isLazy, !wantsWhole || !isFromPeers { return park(now) }
        demand.isLazy = false
        switch offer {
        case .server(let answer) where answer.offset < progress.offset && body.window == nil:
            sources.reread(progress.offset)
            state = .comparing
            return [.compare(upTo: progress.offset)]
        case .peers(let found) where found.hasPartials && !progress.isRelayed: return findPartial()
        case .some(let offer): return receive(offer, now)
        case nil: return choose(now)
        }
    }
}
