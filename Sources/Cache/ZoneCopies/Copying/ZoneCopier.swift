package import ChunkStore
internal import CopyPlacement
internal import Gossip
package import Logging
package import PeerExchange
package import PullThrough
internal import Support
internal import Synchronization

/// Keeps `cluster.copies` copies of this node's cached content in its zone, and takes the copies that its
/// neighbors offer (Sources/Cache/copies.md). It decides when items are examined; `CopySender` offers them.
package final class ZoneCopier: Sendable {
    private typealias Instant = ContinuousClock.Instant

    private struct State {
        /// The names that were stored since the last batch, each with the number of attempts to place it.
        var fresh: [ReferenceName: Int] = [:]
        var freshTimes: (first: Instant, last: Instant)?
        /// New names that a later attempt may place, and its time.
        var retries: (names: [ReferenceName: Int], due: Instant)?
        var removed: [ReferenceName] = []
        /// The names that wait for a client's first pull.
        var deferred: Set<ReferenceName> = []
        var scans = ScanSchedule()
        /// The receivers that have come since the last scan.
        var newcomers: Set<NodeID> = []
        /// Whether there is a neighbor to copy to, now or once it is measured.
        var hasNeighbors = true

        /// When the next batch of new names is due.
        var due: Instant? {
            let quiet = freshTimes.map {
                min($0.last + ZoneCopier.quietTime, $0.first + ZoneCopier.longestWait)
            }
            return [quiet, retries?.due].compactMap(\.self).min()
        }

        mutating func add(_ name: ReferenceName, now: Instant) {
            guard fresh.count < ZoneCopier.nameLimit else { return scans.noteChange(now: now) }
            fresh[name] = 0
            freshTimes = (freshTimes?.first ?? now, now)
        }
    }

    /// New content is offered once nothing has been stored for `quietTime`, but after `longestWait` at the latest.
    private static let quietTime = Duration.milliseconds(1500)
    private static let longestWait = Duration.seconds(5)
    private static let attemptLimit = 5
    private static let nameLimit = 100_000
    private static let pageSize = 500

    private let context: CopyContext
    private let sender: CopySender
    private let receiver: CopyReceiver
    private let uses: ZoneUses
    private let shortage: SpaceShortage
    private let state = Watched(State())
    private let hasViewChanged = Watched(true)

    /// Creates the copier, which starts to observe the store and to answer `PeerService.copies`.
    package init(
        coordinator: FetchCoordinator, network: PeerNetwork, view: ZoneView, eviction: ZoneEviction,
        host: CopyHost, logger: Logger
    ) {
        context = CopyContext(
            coordinator: coordinator, network: network, view: view, host: host, logger: logger)
        (sender, receiver) = (CopySender(context: context), CopyReceiver(context, eviction: eviction))
        uses = eviction.uses
        shortage = eviction.shortage
        coordinator.store.observe { [weak self] event in
            if case .named(let references) = event { self?.noteStored(references) }
        }
        coordinator.copyHints.observe { [weak self] in self?.noteRemoval(of: $0) }
        view.observe { [hasViewChanged] in hasViewChanged.update { $0 = true } }
        network.services.handle(.copies) { [weak receiver] request, peer in
            await receiver?.answer(request, from: peer) ?? .busy(1000)
        }
    }

    private var clock: any MonotonicClock { context.clock }

    /// Copies until the task is canceled.
    package func run() async {
        await withDiscardingTaskGroup { group in
            group.addTask { await self.receiver.run() }
            group.addTask {
                await self.uses.run { [host = self.context.host] in host.served().bytes + host.served().hits }
            }
            group.addTask { try? await self.followView() }
            group.addTask { try? await self.offerNewContent() }
            group.addTask { try? await self.announceRemovals() }
            group.addTask { try? await self.scanWhenDue() }
            group.addTask { try? await self.watchDeferred() }
        }
        context.network.services.handle(.copies, with: nil)
        context.coordinator.copyHints.observe(nil)
    }

    /// Gets each of the references one copy at once, without reading the store. Returns when a neighbor has them
    /// or none takes them.
    /// - Returns: a neighbor that took any of them.
    package func copyNow(_ references: [Reference]) async -> PeerName? {
        guard !context.receivers.isEmpty else { return nil }
        let shortfall = await sender.shortfall(of: references, for: .urgent)
        return (try? await sender.place(shortfall, for: .urgent))?.taker.map { PeerName($0) }
    }

    // MARK: events

    private func noteStored(_ references: [Reference]) {
        context.ledger.withLock { ledger in
            guard ledger.hasWithdrawals else { return }
            for reference in references { ledger.restore(context.id(of: reference.name).rawValue) }
        }
        let names = context.view.names
        let shared = references.map(\.name).filter { names.kind(of: $0) != .own || Self.isTreeHead($0) }
        guard !shared.isEmpty else { return }
        state.update { state in
            for name in shared where state.hasNeighbors { state.add(name, now: clock.now) }
        }
    }

    private static func isTreeHead(_ name: ReferenceName) -> Bool {
        name.text.hasPrefix("sumdb/") && name.text.hasSuffix("/head")
    }

    private func noteRemoval(of names: [ReferenceName]) {
        context.ledger.withLock {
            for name in names { $0.withdraw(context.id(of: name).rawValue, now: clock.now) }
        }
        state.update { $0.removed += names }
    }

    private func announceRemovals() async throws {
        while true {
            try await state.wait { !$0.removed.isEmpty }
            await sender.withdraw(state.update { exchange(&$0.removed, with: []) })
        }
    }

    /// Schedules a scan whenever the zone may have lost copies or gained room for them.
    private func followView() async throws {
        var (live, receivers, rule) = (Set<NodeID>(), [NodeID: Int](), context.view.rule)
        while true {
            try await hasViewChanged.wait { $0 }
            hasViewChanged.update { $0 = false }
            let (neighbors, before, now) = (context.view.neighbors, (live, receivers, rule), clock.now)
            (live, rule) = (Set(neighbors.map(\.member.node)), context.view.rule)
            receivers = Dictionary(
                context.receivers.map { ($0.member.node, $0.member.incarnation.hashValue) }
            ) {
                first, _ in first
            }
            let come = receivers.filter { before.1[$0.key] != $0.value }.keys
            state.update { state in
                // A node that has just started may not have met its neighbors yet.
                state.hasNeighbors =
                    rule.copies > 1 && (!live.isEmpty || before.0.isEmpty && state.hasNeighbors)
                state.newcomers.formUnion(come)
                if !before.0.isSubset(of: live) {
                    state.scans.noteMembers(delay: ScanSchedule.grace, now: now)
                }
                if !come.isEmpty || rule != before.2 {
                    state.scans.noteMembers(delay: ScanSchedule.settling, now: now)
                    state.retries?.due = now
                }
                if !receivers.isEmpty { state.scans.noteChange(now: now) }
            }
            await shortage.report()
            try await clock.sleep(for: .milliseconds(200))
        }
    }

    /// Waits until the time that `due` returns, which may change meanwhile.
    private func wait(until due: (State) -> Instant?) async throws {
        while true {
            try Task.checkCancellation()
            let time = due(state.value)
            if let time, time <= clock.now { return }
            try await state.wait(within: time.map { $0 - clock.now }, clock: clock) { current in
                due(current).map { next in time.map { next < $0 } ?? true } ?? false
            }
        }
    }

    // MARK: new content

    private func offerNewContent() async throws {
        while true {
            try await wait { $0.due }
            let names = state.update { state in
                defer { (state.fresh, state.freshTimes, state.retries) = ([:], nil, nil) }
                return state.fresh.merging(state.retries?.names ?? [:]) { fresh, _ in fresh }
            }
            var unplaced: [ReferenceName] = []
            // The parts of an image are offered with the image's use.
            do { try await context.store.recordPulls() } catch { log(error) }
            if context.receivers.isEmpty {
                unplaced = Array(names.keys)
            } else {
                for page in names.keys.sorted(by: { $0.text < $1.text }).batches(of: Self.pageSize) {
                    do { unplaced += try await offer(new: page) } catch { log(error) }
                }
            }
            // A tag may wait for layers that take hours to arrive.
            let mayWait =
                context.isDownloading && !context.receivers.isEmpty && unplaced.count < Self.nameLimit
            let highest = mayWait ? Self.attemptLimit - 1 : Self.attemptLimit
            let attempts = Dictionary(unplaced.map { ($0, min((names[$0] ?? 0) + 1, highest)) }) { first, _ in
                first
            }
            let again = attempts.filter { $0.value < Self.attemptLimit }
            state.update { state in
                if let fewest = again.values.min() {
                    state.retries = (again, clock.now + .seconds(1 << fewest))
                }
                if again.count < attempts.count { state.scans.noteChange(now: clock.now) }
            }
        }
    }

    /// - Returns: the names to try again.
    private func offer(new names: ArraySlice<ReferenceName>) async throws -> [ReferenceName] {
        let neighbors = Set(
            context.view.neighbors.map { String("\($0.member.node)".dropFirst(NodeID.prefix.count)) })
        var (references, hasNewHead): ([Reference], Bool) = ([], false)
        for name in names {
            guard let reference = try await context.store.peekReference(name) else { continue }
            if Self.isTreeHead(name) {
                hasNewHead =
                    hasNewHead
                    || context.receivedHeads.withLock {
                        $0.value(for: reference.digest, now: clock.now) == nil
                    }
            } else if case .peers(let keys) = reference.origin, !neighbors.isDisjoint(with: keys) {
                // The zone had it before, and the inventories may not show all of its copies yet.
                state.update { $0.scans.noteChange(now: clock.now) }
            } else {
                references.append(reference)
            }
        }
        let remainder = try await place(await sender.shortfall(of: references, for: .new), for: .new)
        if hasNewHead { await sendHeads(to: context.receivers) }
        return remainder.unplaced
    }

    /// All neighbors follow one sequence of tree heads, so that each has the tiles that link any two of them.
    private func sendHeads(to neighbors: [Neighbor]) async {
        _ = try? await neighbors.concurrentMap(atOnce: 4) { [sender] in
            await sender.offer([], to: $0, for: .new)
        }
    }

    private func place(_ shortfall: [CopySender.Placement], for reason: CopyOffer.Reason) async throws
        -> CopySender.Remainder
    {
        let remainder = try await sender.place(shortfall, for: reason) { state.value.deferred.contains($0) }
        state.update { state in
            if state.deferred.count < Self.nameLimit { state.deferred.formUnion(remainder.deferred) }
            if let retry = remainder.retry { state.scans.request(at: retry) }
        }
        return remainder
    }

    /// Treats deferred content as new once a client has pulled it. A cache hit raises no event, so this looks at
    /// the number of hits.
    private func watchDeferred() async throws {
        var (hits, pause) = (0, Duration.zero)
        while true {
            try await state.wait { !$0.deferred.isEmpty }
            try await clock.sleep(for: max(.seconds(2), pause))
            guard exchange(&hits, with: context.host.served().hits) != hits else { continue }
            let (names, start) = (Array(state.value.deferred), clock.now)
            do {
                let uses = try await context.store.uses(of: names)
                state.update { state in
                    for (name, use) in zip(names, uses) where use?.wasRead != false {
                        state.deferred.remove(name)
                        if use != nil { state.add(name, now: clock.now) }
                    }
                }
            } catch {
                log(error)
            }
            pause = min((clock.now - start) * 100, .seconds(60))
        }
    }

    // MARK: scans

    private func scanWhenDue() async throws {
        var reported: [Int]?
        while true {
            try await wait { $0.scans.next }
            let newcomers = state.update { state in
                state.scans.begin()
                return exchange(&state.newcomers, with: [])
            }
            let (wanted, possible) = (context.view.rule.copies, context.receivers.count + 1)
            let nodeShortage = wanted > max(possible, 2) ? [wanted, possible] : nil
            if exchange(&reported, with: nodeShortage) != nodeShortage, nodeShortage != nil {
                context.logger.warning(
                    "cluster.copies = \(wanted) has no full effect, because only \(possible) of the zone's nodes can keep a copy; add nodes to this LAN, or lower the key"
                )
            }
            guard !context.receivers.isEmpty else { continue }
            await sendHeads(to: context.receivers.filter { newcomers.contains($0.member.node) })
            var (work, start) = (Duration.zero, clock.now)
            var lackingRoom: [Digest: Int64] = [:]
            do {
                try await context.view.names.forEachPage(in: context.store, size: Self.pageSize) { page in
                    let reading = clock.now - start
                    try? await wait { $0.scans.holdEnd ?? start }
                    start = clock.now
                    await uses.apply(to: page.map(\.digest))
                    let fresh = state.value.fresh
                    let shortfall = await sender.shortfall(
                        of: page.filter { fresh[$0.name] == nil }, for: .replacement)
                    let took = reading + (clock.now - start)
                    work += took
                    do {
                        let remainder = try await place(shortfall, for: .replacement)
                        lackingRoom.merge(remainder.lackingRoom) { first, _ in first }
                    } catch {
                        log(error)
                    }
                    try? await clock.sleep(for: min(took * 3, .seconds(1)))
                    start = clock.now
                }
            } catch {
                log(error)
            }
            let delay = await shortage.noteScan(unplaced: lackingRoom.values.reduce(0, +))
            state.update { [work] state in
                state.scans.end(work: work, now: clock.now)
                if let delay { state.scans.request(at: clock.now + delay) }
            }
        }
    }

    private func log(_ error: any Error) {
        guard !Task.isCancelled else { return }
        context.logger.warning("failed to check the copies of cached content: \(error)")
    }
}
