import ChunkStore
import FetchPlanning
import PeerExchange
import Support
import Upstream

/// The effects that ask peers.
extension Transfer {
    /// How long a download whose sources fail waits for a neighbor that is taking the body from this node.
    private static let handoverTimeout = Duration.seconds(1)

    func askPeers(_ localZoneFailed: Bool) async -> PullPlan.Event {
        await closeSource()
        // Release the lease before requesting a new one. The owner would take a later release for the end of
        // the new lease.
        download.lease.replace(with: nil)
        guard let client = coordinator.peers, var wanted = request.peers else {
            return .notOffered(isLeased: false)
        }
        var search = download.search(localZoneFailed: localZoneFailed)
        search.newHolders = await findNewHolders()
        if case let taker?? = taker { wanted.holders.append(taker) }
        let choice =
            download.window == nil
            ? await client.choose(
                for: wanted, search,
                leaseTimeout: download.layer?.firstByteTimeout ?? .zero, clock: download.clock)
            : await client.chooseTrustedNeighbor(for: wanted.ask)
        // Neighbors must not wait for a node that cannot serve them.
        let isRelayed = download.relay != nil
        switch choice {
        case .peers(let body, let lease):
            download.lease.replace(with: isRelayed ? nil : lease)
            guard request.admits(body.metadata), !isRelayed || canRelay(from: body) else {
                return .notOffered(isLeased: lease != nil)
            }
            peers = body
            return .offered(await offer(of: body, isLeased: lease != nil))
        case .upstream(let lease, let isBusy, let passesHolders):
            download.lease.replace(with: isRelayed ? nil : lease)
            return passesHolders
                ? .passedOver(isLeased: lease != nil) : .notOffered(isLeased: lease != nil, isBusy: isBusy)
        }
    }

    private func offer(of body: any PeerBody, isLeased: Bool) async -> SupplyOffer.Peers {
        var offer = SupplyOffer.Peers(
            size: body.metadata.size, digest: body.metadata.digest, isLeased: isLeased)
        offer.isRemote = body.remoteHolder != nil
        offer.estimate = body.estimate
        offer.following = body.following.map {
            SupplyOffer.Following(lag: $0.lag, sharesLinks: $0.sharesLinks)
        }
        // Without a digest, only the server from which the peers have the body is likely to send the same bytes.
        offer.rivals = download.servers.map(\.source.name)
            .filter { request.expected != nil || body.metadata.origin == .upstream($0) }.map { .server($0) }
        // A delta needs the whole body at the sender.
        if body.following?.lag ?? 0 == 0, let sender = deltaSender(body) {
            offer.mayRebuild = download.layer?.mayRebuild(from: sender) ?? false
        }
        if offer.isRemote {
            _ = await download.partials.find(for: download, having: sink.file)
            offer.hasPartials = download.partials.areWaiting
        }
        return offer
    }

    func canRelay(from body: any PeerBody) -> Bool {
        let now = download.clock.now
        return request.isRead && body.orderedReader(from: 0, to: nil) != nil
            && coordinator.badlyRelayed.withLock { $0.value(for: request.name, now: now) == nil }
    }

    // MARK: late holders

    /// Returns the holders that gossip has not named before. It sends nothing.
    private func findNewHolders() async -> Set<SourceID> {
        guard let client = coordinator.peers, let wanted = request.peers else { return [] }
        let holders = Set(await client.holders(of: wanted.ask, for: 0).map(\.id))
        defer { knownHolders.formUnion(holders) }
        return holders.subtracting(knownHolders)
    }

    /// Looks for new holders after a source has failed. A neighbor to which this node has just handed the body over has
    /// held no lease, so neither gossip nor the owners may know of it yet.
    func findLateHolder() async -> Bool {
        if await !findNewHolders().isEmpty { return true }
        guard knownHolders.isEmpty, download.relay == nil, taker == nil else { return false }
        let found = await coordinator.unstored.taker(of: request.name, within: Self.handoverTimeout)
        taker = .some(found)
        return found != nil
    }

    // MARK: deltas and unfinished downloads

    private func deltaSender(_ body: any PeerBody) -> OfferingPeers? {
        body.metadata.size.map {
            OfferingPeers(
                body: body, size: $0, isPublic: !download.isPrivate, meter: coordinator.meter,
                start: receivingSince)
        }
    }

    func negotiateDelta() async throws -> Reception.Outcome {
        download.note(isPrivate: sink.sender.isPrivate)
        guard let layer = download.layer, let file = sink.file, let sender = peers.flatMap(deltaSender) else {
            return .exhausted
        }
        try file.setSize(sender.size)
        layer.note(partial: file)
        guard let supply = try await layer.negotiate(with: sender, having: file) else { return .exhausted }
        // Any holder may answer the requests for chunks.
        download.relies(on: nil)
        delta = supply
        return .deltaOffered(isDoubtful: await supply.status.progress.isDoubtful)
    }

    func findPartial() async -> PullPlan.Event {
        let followsPeer = download.state.withLock { $0.plan.isFromPeers }
        guard let file = sink.file, followsPeer || download.layer?.savesBytes != true,
            let supply = await download.partials.next(
                for: download, size: file.size, followsPeer: followsPeer)
        else { return .foundPartial(nil) }
        plain = supply
        return .foundPartial(
            SupplyOffer.Partial(
                estimate: supply.partial.estimate, count: supply.partial.count(beyond: file.present),
                rivals: download.servers.map { .server($0.source.name) }))
    }
}

extension PeerClient {
    /// Chooses the source of a range. Its bytes cannot be verified, so only a trusted neighbor may replace the servers.
    fileprivate func chooseTrustedNeighbor(for ask: ContentRequest) async -> PeerChoice {
        let neighbors = await holders(of: ask, for: 0).filter { $0.kind == .neighbor }.compactMap(\.id.node)
        var isBusy = false
        for neighbor in neighbors.map(PeerName.init).filter(trusts).prefix(SourceSelection.askedLimit) {
            let choice = await choose(ask, at: neighbor)
            guard case .upstream(_, let isThisBusy, _) = choice else { return choice }
            isBusy = isBusy || isThisBusy
        }
        return .upstream(lease: nil, isBusy: isBusy)
    }
}
