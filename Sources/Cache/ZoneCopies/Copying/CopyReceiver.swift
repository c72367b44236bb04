internal import ChunkStore
internal import CopyPlacement
internal import Gossip
internal import Logging
internal import PeerExchange
internal import PullThrough
internal import Support
internal import Synchronization

/// Answers `PeerService.copies`: decides which offered items this node takes, and fetches them from the neighbor
/// that offered them.
final class CopyReceiver: Sendable {
    private final class Job: Sendable {
        let offer: CopyOffer
        let peer: PeerIdentity
        let result = OneShot<CopyResult>()
        let isSenderBusy = Atomic(false)
        /// Set when the sender has failed.
        let isAborted = Atomic(false)

        init(_ offer: CopyOffer, from peer: PeerIdentity) { (self.offer, self.peer) = (offer, peer) }
    }

    private struct JobKey: Hashable {
        let node: NodeID
        let id: UInt64
    }

    /// How long a request waits for its offer to finish.
    private static let pollTime = Duration.seconds(1)
    private static let jobLimit = 128
    /// The number of items of up to one piece that are fetched at once. Larger ones are fetched one by one.
    private static let smallAtOnce = 8
    /// While clients keep either node busy, a copy pauses this many times as long as its last request took.
    private static let yieldFactor = 3

    private let context: CopyContext
    private let eviction: ZoneEviction
    private let jobs = Mutex(ExpiringCache<JobKey, Job>(limit: 2 * jobLimit))
    private let unfinished = Atomic(0)
    private let (arrivals, arrived) = AsyncStream<Job>.makeStream()
    /// Offers are taken in turn, because each relies on the room that it has made.
    private let turn = AsyncMutex()

    init(_ context: CopyContext, eviction: ZoneEviction) {
        (self.context, self.eviction) = (context, eviction)
    }

    /// Works on the offers until the task is canceled.
    func run() async {
        await withDiscardingTaskGroup { group in
            for await job in arrivals {
                group.addTask {
                    let outcomes =
                        job.offer.reason == .urgent
                        ? await self.take(job) : await self.turn.locked { await self.take(job) }
                    job.result.fulfil(CopyResult(room: await self.eviction.room(), outcomes: outcomes))
                    self.unfinished.subtract(1, ordering: .relaxed)
                }
            }
        }
    }

    func answer(_ bytes: [UInt8], from peer: PeerIdentity) async -> PeerReply {
        guard peer.zone == context.network.gossip.credentials.zone else {
            return .denied("copies are made only within a zone")
        }
        let request: CopyRequest?
        do { request = try CopyRequest(parsing: bytes) } catch { return .failed("\(error)") }
        switch request {
        case .offer(let offer, let isBusy):
            if let refusal = refusal(of: peer) { return refusal }
            let job = Job(offer, from: peer)
            unfinished.add(1, ordering: .relaxed)
            jobs.withLock {
                $0.set(
                    job, for: JobKey(node: peer.id, id: offer.id), until: context.clock.now + .seconds(86_400)
                )
            }
            job.isSenderBusy.store(isBusy, ordering: .relaxed)
            arrived.yield(job)
            return await result(of: JobKey(node: peer.id, id: offer.id), isBusy: isBusy)
        case .poll(let id, let isBusy): return await result(of: JobKey(node: peer.id, id: id), isBusy: isBusy)
        case .withdrawal(let ids):
            context.ledger.withLock { for id in ids { $0.withdraw(id, now: context.clock.now) } }
            return .ok([])
        case nil: return .unsupported
        }
    }

    private func refusal(of peer: PeerIdentity) -> PeerReply? {
        guard context.view.rule.copies > 1 else { return .denied("cluster.copies is 1") }
        switch context.view.neighbors.first(where: { $0.member.node == peer.id })?.locality {
        case .local: return unfinished.load(ordering: .relaxed) < Self.jobLimit ? nil : .busy(1000)
        case .remote(let reason): return .denied("the offering node is not local: \(reason)")
        case .unmeasured, nil: return .busy(1000)
        }
    }

    private func result(of key: JobKey, isBusy: Bool) async -> PeerReply {
        guard let job = jobs.withLock({ $0.value(for: key, now: context.clock.now) }) else {
            return .notCached
        }
        job.isSenderBusy.store(isBusy, ordering: .relaxed)
        guard
            let result = try? await job.result.value(
                until: context.clock.now + Self.pollTime, clock: context.clock)
        else { return .ok([]) }
        jobs.withLock { $0.remove(key) }
        return .ok(result.encoded)
    }

    // MARK: taking an offer

    /// An item that this node wants.
    private struct Wanted: Sendable {
        let index: Int
        let kind: CopyKind
        let isNewName: Bool
        /// The bytes that it adds to the store.
        let cost: Int64
    }

    private func take(_ job: Job) async -> [CopyOutcome] {
        await CopyTraffic.$isReceiving.withValue(true) {
            await StoreUse.unrecorded {
                var outcomes = job.offer.items.map { _ in CopyOutcome.failed }
                guard let intake = context.host.intake() else { return outcomes }
                do { try await take(job, intake, &outcomes) } catch {
                    if !Task.isCancelled {
                        context.logger.log(level: .ofUnstored(error), "failed to store copies: \(error)")
                    }
                }
                return outcomes
            }
        }
    }

    private func take(_ job: Job, _ intake: any CopyIntake, _ outcomes: inout [CopyOutcome]) async throws {
        let (items, store) = (job.offer.items, context.store)
        let source = CopySource(job.peer, network: context.network, store: store) { [context] took in
            guard job.offer.reason != .urgent, job.isSenderBusy.load(ordering: .relaxed) || context.isBusy
            else { return try Task.checkCancellation() }
            try await context.clock.sleep(for: min(took * Self.yieldFactor, .seconds(1)))
        }
        context.receivedHeads.withLock { known in
            for head in job.offer.heads {
                known.set((), for: Digest(of: head.note), until: context.clock.now + .seconds(600))
            }
        }
        await intake.merge(job.offer.heads, from: source)
        var wanted: [Wanted] = []
        for index in items.indices {
            if let item = try await examine(index, of: job.offer, from: source, intake, &outcomes[index]) {
                wanted.append(item)
            }
        }
        wanted = await fitting(wanted, of: job.offer, &outcomes)
        let taken = wanted.map(\.index) + items.indices.filter { outcomes[$0] == .held }
        let uses = taken.map { (items[$0].reference.digest, items[$0].knownUse) }
        let arriving = wanted.map { items[$0.index].reference }
        try await store.merge(uses: Dictionary(uses) { $0.merged(with: $1) }, expecting: arriving)
        defer {
            store.forgetExpectedCopies(
                wanted.filter { outcomes[$0.index] != .stored }.map { items[$0.index].reference.digest })
        }
        for kind in CopyKind.allCases {
            for isLarge in [false, true] {
                let group = wanted.filter {
                    $0.kind == kind && (items[$0.index].reference.size > PeerExchange.pieceLength) == isLarge
                }
                let results = try await group.concurrentMap(atOnce: isLarge ? 1 : Self.smallAtOnce) {
                    await self.fetch($0, of: job, from: source, intake)
                }
                for (item, outcome) in zip(group, results) { outcomes[item.index] = outcome }
            }
        }
        await intake.finish(from: source)
        var idle: [ReferenceName: Duration] = [:]
        for item in wanted where outcomes[item.index] == .stored {
            let reference = items[item.index].reference
            context.logger.debug(
                "copied \(reference.digest): \(item.cost) bytes, \(job.offer.reason), last used \(-items[item.index].knownUse.last / 1000) s ago"
            )
            context.coordinator.metrics.copiesReceived.add()
            context.coordinator.metrics.copyBytesReceived.add(Int(reference.size))
            // The small files of modules would displace the records of layers and zips.
            if item.kind == .content, item.cost > 0,
                ![".mod", ".info"].contains(where: reference.name.text.hasSuffix)
            {
                context.coordinator.meter.noteCopy(
                    of: .blob(reference.digest), size: reference.size, from: job.peer.id)
            }
            if item.isNewName { idle[reference.name] = items[item.index].idle }
        }
        // This also commits the copies before they are acknowledged.
        try await store.backdate(idle)
    }

    /// Returns the item if it is to be fetched, and otherwise sets its outcome.
    private func examine(
        _ index: Int, of offer: CopyOffer, from source: CopySource, _ intake: any CopyIntake,
        _ outcome: inout CopyOutcome
    ) async throws -> Wanted? {
        let (offered, store) = (offer.items[index].reference, context.store)
        let cached = try await store.reference(offered.name)
        guard let kind = intake.kind(of: offered.name), offered.verified != .unverified,
            offered.access == .public || context.network.sharesPrivate,
            offer.reason != .replacement || !context.isWithdrawn(offered.name),
            cached != nil || !store.isExpired(offered.name, idle: offer.items[index].idle)
        else {
            outcome = .refused
            return nil
        }
        if let cached, cached.verified != .unverified, kind == .content || cached.digest == offered.digest {
            outcome = .held
        } else if kind == .statement, !source.isTrusted {
            outcome = .refused
        } else if kind == .content, offer.reason != .urgent, context.coordinator.isDownloading(offered.name) {
            outcome = .arriving
        } else {
            // A new value of a name replaces the old one even in a full store.
            var isStored = try await store.holding(offered.digest) != nil
            // A private blob is sent again, and needs its space meanwhile.
            if isStored, kind == .content, offered.size > PeerExchange.pieceLength {
                isStored = try await store.access(of: offered.digest) == .public
            }
            let isFree =
                isStored || cached != nil && kind != .content && offered.size <= PeerExchange.pieceLength
            return Wanted(index: index, kind: kind, isNewName: cached == nil, cost: isFree ? 0 : offered.size)
        }
        return nil
    }

    /// Makes room for the most valuable of the items, and returns those. The parts of an image have the same use, and
    /// are taken or refused together.
    private func fitting(_ wanted: [Wanted], of offer: CopyOffer, _ outcomes: inout [CopyOutcome]) async
        -> [Wanted]
    {
        let values = context.view.values()
        let units = Dictionary(grouping: wanted.filter { $0.cost > 0 }) { offer.items[$0.index].knownUse }
            .map { use, parts in
                let largest = parts.map(\.cost).reduce(0, max)
                let standing = CopyOffer.standing(ofSize: largest, for: offer.reason, in: context.store)
                // A spare copy of a small object must not displace what cannot be fetched again.
                let rule = offer.reason == .urgent ? values : values.forSpares
                return (parts: parts, value: rule.value(of: use, as: standing, at: 0))
            }
            .sorted { $0.value > $1.value }
        let demands = units.map { (bytes: $0.parts.reduce(0) { $0 + $1.cost }, value: $0.value) }
        var fitting = wanted.filter { $0.cost == 0 }
        for (unit, fits) in zip(units, await eviction.makeRoom(for: demands, by: values)) {
            if fits {
                fitting += unit.parts
            } else {
                for part in unit.parts { outcomes[part.index] = .noRoom }
            }
        }
        return fitting.sorted { $0.index < $1.index }
    }

    private func fetch(_ item: Wanted, of job: Job, from source: CopySource, _ intake: any CopyIntake) async
        -> CopyOutcome
    {
        let offered = job.offer.items[item.index].reference
        guard !job.isAborted.load(ordering: .relaxed), !Task.isCancelled else { return .failed }
        do {
            guard item.kind == .statement else { return try await intake.receive(offered, from: source) }
            return try await adopt(offered, from: job.peer.id)
        } catch {
            if (error as? CopySource.Failure)?.isFinal == true {
                job.isAborted.store(true, ordering: .relaxed)
            }
            context.logger.debug("failed to copy \(offered.name) from \(source.origin): \(error)")
            return (error as? StoreError)?.isRefusedWrite == true ? .noRoom : .failed
        }
    }

    private func adopt(_ offered: Reference, from node: NodeID) async throws -> CopyOutcome {
        let adoption = await context.coordinator.adopt(offered.name, from: node, names: context.view.names)
        switch adoption {
        case .stored, .alreadySame:
            // While a tag's new image is incomplete, the sender states the previous one.
            if NegativeEntryNames.subject(of: offered.name) == nil,
                let cached = try await context.store.reference(offered.name), cached.digest != offered.digest
            {
                return .arriving
            }
            return adoption == .stored ? .stored : .held
        case .incomplete: return .arriving
        case .ownIsNewer: return .superseded
        case .orderUnknown, .notTrusted: return .refused
        case .failed(let reason): throw CopySource.Failure(reason)
        }
    }
}
