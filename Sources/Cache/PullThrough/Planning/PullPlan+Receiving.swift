import FetchPlanning

/// Receives bytes from one sender, and decides what follows when it is left.
extension PullPlan {
    /// Skipping fewer bytes than this is not worth a new request.
    private static let worthSkipping: Int64 = 1 << 20
    /// A lease lost later than this is no reason to follow its new holder, which has fewer bytes.
    private static let followWithin = Duration.seconds(5)

    mutating func receive(_ sender: SupplyOffer, _ now: Instant) -> [Effect] {
        var reception = Reception(
            sender, size: progress.total, watch: watch(of: sender, now),
            limitsSilence: !isFromPeers && mayReturnToPeers, now: now)
        if progress.isRelayed { reception.stopMeasuring() }
        if isFromPeers, !demand.isWanted(now) { reception.reviewSoon(now) }
        state = .receiving(reception)
        return [.receive(sender, from: progress.offset)] + changeReception(now) { _, _ in [] }
    }

    private func watch(of sender: SupplyOffer, _ now: Instant) -> PeerWatch? {
        guard let size = progress.total else { return nil }
        switch sender {
        case .server: return nil
        case .peers(let found):
            return found.estimate.map {
                PeerWatch(
                    $0, size: size, following: found.following,
                    rivals: peers.mayBePassedOver ? found.rivals : [],
                    wasUnranked: body.size == nil, now: now)
            }
        case .partial(let partial):
            if case .peers(let found) = offer, let holder = found.estimate {
                return PeerWatch(partial, size: size, holder: holder, now: now)
            }
            return PeerWatch(
                partial.estimate, size: size, rivals: peers.mayBePassedOver ? partial.rivals : [], now: now)
        }
    }

    /// Changes the current reception, if there is one, and starts and stops its supplies accordingly.
    mutating func changeReception(_ now: Instant, _ change: (PullPlan, inout Reception) -> [Effect])
        -> [Effect]
    {
        guard case .receiving(var reception) = state else { return [] }
        var effects = change(self, &reception)
        if case .lost(let since) = lease, reception.ending == nil {
            effects += decideOnLostLease(heldSince: since, &reception, now)
        }
        effects += reception.reconcile()
        state = .receiving(reception)
        guard reception.isOver, let ending = reception.ending else { return effects }
        return effects + [.close(ending)] + leave(reception, because: ending, now)
    }

    mutating func received(_ extent: SinkExtent, _ now: Instant) -> [Effect] {
        guard case .receiving(let reception) = state else { return [] }
        var ending: Reception.Ending?
        if case .server = reception.offer {
            endWaitForBusyHolders()
            progress.offset = extent.end
            progress.hasServerBytes = true
            if isAbandoned(received: extent.end, now) { ending = .unwanted }
            if body.isDigestNamed, extent.present - extent.end >= Self.worthSkipping {
                ending = .reachedStoredBytes
            }
            // A server that ignores ranges would send the rest of the body.
            if body.window != nil, isComplete { ending = .exhausted }
        }
        return changeReception(now) { _, reception in
            reception.note(extent, now)
            if let ending { reception.end(ending) }
            return []
        }
    }

    /// Bytes have arrived. Holders that were left are asked again if the servers fail.
    private mutating func endWaitForBusyHolders() {
        if busyHolders.areLeft { peers.hasUntriedHolder = true }
        busyHolders = BusyHolders()
    }

    mutating func supplyEnded(
        _ supply: Reception.Supply, _ outcome: Reception.Outcome, _ extent: SinkExtent, _ now: Instant
    ) -> [Effect] {
        changeReception(now) { _, reception in reception.supplyEnded(supply, outcome, extent, now: now) }
    }

    mutating func storeRefused(_ now: Instant) -> [Effect] {
        progress.isRelayed = true
        sources.onlyContinues = true
        if !body.isDigestNamed {
            // Its ranges cannot be fetched alone, so they wait until the whole body passes them.
            if demand.isLazy { demand.asked = nil }
        } else if progress.begun == nil, isFirstReaderPartial {
            demand.isLazy = true
        }
        return changeReception(now) { _, reception in
            reception.stopMeasuring()
            return []
        }
    }

    /// Follows the node that has been granted the lease, instead of fetching the rest a second time. This happens when
    /// owners were temporarily unreachable, or a site nearer to the upstream has come later.
    private mutating func decideOnLostLease(
        heldSince since: Instant, _ reception: inout Reception, _ now: Instant
    )
        -> [Effect]
    {
        switch reception.offer {
        case .partial: return []
        case .peers:
            lease = .held(since: since)
            if now - reception.start < Self.followWithin { reception.end(.leaseLost) }
            return []
        case .server:
            lease = .held(since: since)
            let missing = progress.total.map { $0 - progress.offset } ?? 0
            if now - since < Self.followWithin, peers.followsLeft > 0, body.isDigestNamed,
                missing > TransferPolicy.nearby
            {
                peers.followsLeft -= 1
                reception.end(.leaseLost)
            }
            return [.releaseLease]
        }
    }

    // MARK: leaving a sender

    private mutating func leave(_ reception: Reception, because ending: Reception.Ending, _ now: Instant)
        -> [Effect]
    {
        let extent = reception.extent ?? SinkExtent(end: progress.offset, hasGained: false)
        progress.offset = extent.end
        if ending == .broken { return giveUp(.broken) }
        if ending == .differs { return giveUp(.contradicted(by: sources.current ?? 0, at: progress.offset)) }
        switch reception.offer {
        case .server(let answer): return leaveServer(answer, because: ending, extent, now)
        case .peers(let found): return leavePeers(found, because: ending, hasGained: extent.hasGained, now)
        case .partial:
            if isFromPeers, extent.hasGained { progress.hasPeerBytes = true }
            if isComplete { return finish() }
            return ending == .unwanted && !demand.isWanted(now) ? endOrPark(now) : findPartial()
        }
    }

    private mutating func leaveServer(
        _ answer: SupplyOffer.Server, because ending: Reception.Ending, _ extent: SinkExtent, _ now: Instant
    ) -> [Effect] {
        switch ending {
        case .failed(let failure): return serverFailed(failure, now)
        case .exhausted where progress.offset != answer.gapEnd: return finish()
        case .exhausted where answer.hasPartials && !progress.isRelayed:
            progress.offset = extent.present
            return findPartial()
        case .exhausted, .reachedStoredBytes:
            progress.offset = extent.present
            return askForRest(now)
        case _ where isComplete: return finish()
        case .unwanted where !demand.isWanted(now): return endOrPark(now)
        default:
            sources.relinquish()
            return choose(now)
        }
    }

    private mutating func leavePeers(
        _ found: SupplyOffer.Peers, because ending: Reception.Ending, hasGained: Bool, _ now: Instant
    ) -> [Effect] {
        progress.hasPeerBytes = progress.hasPeerBytes || hasGained
        if isComplete { return finish() }
        if found.following != nil, ending != .leaseLost, let node = found.estimate?.id.node {
            peers.abandoned.insert(node)
        }
        if case .outpaced = ending {
            peers.pass(isLocalZoneSlow: !found.isRemote)
            // Only the holder of the lease leaves the zone.
            return found.isRemote ? askSources(now, isLeased: lease != .none) : askPeers()
        }
        let isBusy = ending == .peersFailed(isBusy: true)
        // The peers in this zone may still be busy when those in other zones deliver nothing.
        let wereBusy = busyHolders.isBusy && peers.hasLocalZoneFailed
        if hasGained { endWaitForBusyHolders() }
        busyHolders.isBusy = isBusy || wereBusy
        let isAbandoned = ending == .unwanted || isAbandoned(received: progress.offset, now)
        if isAbandoned, !demand.isWanted(now) { return endOrPark(now) }
        if isBusy, staysWithBusyHolders, let wait = awaitBusyHolders(now) { return wait }
        // The followed peer may be waiting for the WAN link. Assume so only once, because it may also be stuck.
        if !hasGained, peers.isFirstTry, lease == .none { peers.wasCut = true }
        if hasGained { peers.renew() } else { peers.spendOne() }
        return choose(now)
    }

    /// Resumes at the same server after bytes that peers or range requests have already fetched.
    private mutating func askForRest(_ now: Instant) -> [Effect] {
        if isComplete { return finish() }
        sources.relinquish()
        return ask(now)
    }

    // MARK: neighbors' unfinished downloads

    mutating func findPartial() -> [Effect] {
        state = .findingPartial
        return [.findPartial]
    }

    mutating func foundPartial(_ partial: SupplyOffer.Partial?, _ now: Instant) -> [Effect] {
        if let partial { return receive(.partial(partial), now) }
        guard let offer, isFromPeers else { return askForRest(now) }
        return receive(offer, now)
    }
}
