import FleetModel
import FleetPlan
import FleetProblems
import FleetSite
import Gossip
import Logging
import Prefetch
import Problems
import Routing
import Support

/// Performs the changes that `HeadOfficePlan` decides for this node's own rollouts: it holds the content, saves the
/// record and signs the list.
actor RolloutPublisher {
    /// Why the last scheduled resolution of each rollout failed.
    var refreshProblems: [String: Problem] = [:] {
        didSet { logger.problems.set(refreshProblems.values.mostSevereFirst, for: .site("rollout refresh")) }
    }
    var refreshed: [String: ContinuousClock.Instant] = [:]
    /// The number of refreshes in a row that have failed, or could not ask a registry.
    var failedRefreshes: [String: Int] = [:]
    /// The rollouts whose images a command was refused.
    var refusals: [String: Refusal] = [:] {
        didSet {
            logger.problems.set(
                refusals.values.map(\.problem).mostSevereFirst, for: .site("rollout refusals"))
        }
    }
    /// Access checks read the records on the event loop.
    nonisolated let savedRecords = Watched<[String: PublishedRollout]>([:])
    nonisolated let trials = Watched(CanaryTrials())
    let table: Watched<FleetTable>
    let logger: Logger
    let lock = AsyncMutex()
    let started: (milliseconds: Int64, instant: ContinuousClock.Instant)
    private let site: SiteService
    private let file: StateFile

    /// Blocks.
    init(directory: String, site: SiteService, table: Watched<FleetTable>, logger: Logger) {
        self.site = site
        self.table = table
        self.logger = logger
        let clock = site.environment.value.clock
        started = (clock.milliseconds, clock.now)
        file = StateFile("\(directory)/drafts.json", usesReserve: true)
        do {
            let saved = try file.read([String: PublishedRollout].self) ?? [:]
            savedRecords.update { $0 = saved }
        } catch {
            logger.problems.record(
                Problem(.rolloutDraftsCorrupt, ["file": "\(directory)/drafts.json", "reason": "\(error)"]))
        }
    }

    nonisolated var environment: FleetEnvironment { site.environment.value }
    nonisolated var records: [String: PublishedRollout] { savedRecords.value }
    nonisolated var lists: [String: SignedRollout] { site.library.lists.value }
    nonisolated var key: NodeKey { environment.node.key }

    /// Returns the rollout if this node has signed it and it is not removed.
    nonisolated func own(_ name: String) -> Rollout? {
        lists[name].flatMap { $0.signer == key.id && !$0.rollout.removed ? $0.rollout : nil }
    }

    nonisolated func heldRevisions(of name: String) -> [Rollout] {
        own(name).map { StockPlan.revisions(of: $0, records[name]) } ?? []
    }

    /// Whether a newer list that a site has returned waits for a decision.
    nonisolated func hasReturnedList(_ name: String) -> Bool {
        environment.inventory.returnedSerials[name] ?? 0 > lists[name]?.rollout.serial ?? 0
    }

    /// The revision that a rollback or a promotion selects depends on that decision.
    private nonisolated func requireDecision(on name: String) throws(CommandFailure) {
        guard hasReturnedList(name) else { return }
        throw CommandFailure(
            .incomplete,
            "nothing was changed: a site has returned a newer list of \(name); see edgenode fleet, and first run "
                + "edgenode fleet approve or edgenode fleet reject")
    }

    nonisolated func history(of name: String) -> RolloutHistory? {
        lists[name].flatMap { $0.rollout.removed ? nil : RolloutHistory(of: $0.rollout, records[name]) }
    }

    nonisolated func plan(for name: String) -> HeadOfficePlan {
        let list = lists[name]
        let reported = table.value.acceptedRows(of: environment.inventory).compactMap {
            $0.signed.report.rollouts[name]
        }
        return HeadOfficePlan(
            name, last: list?.rollout, isOwn: list?.signer == key.id, record: records[name],
            reported: reported, others: lists.values.map(\.rollout).filter { $0.name != name },
            now: environment.clock.seconds)
    }

    // MARK: commands

    func create(_ name: String, _ draft: RolloutDraft, _ context: ChangeContext) async throws -> RolloutChange
    {
        try await lock.locked { @Sendable in try await self.publish(name, draft, context) }
    }

    /// Returns what `create` would do, without signing or holding anything.
    func preview(_ name: String, _ draft: RolloutDraft, _ context: ChangeContext) async throws
        -> RolloutChange
    {
        let (plan, change, _) = try await lock.locked { @Sendable in
            try await self.prepare(name, draft, context, raisesRefusal: false)
        }
        var result = try RolloutChange(
            change, of: plan, draft: draft, author: context.author, environment.prefetcher)
        let content = try (change.list ?? plan.existing()).content
        do {
            result.estimate = try await TransferEstimate(of: content, after: plan.released, environment)
        } catch {
            try Task.checkCancellation()
            result.notes.append("the WAN traffic is unknown: \(error)")
        }
        return result
    }

    /// Call it with the lock.
    func publish(_ name: String, _ draft: RolloutDraft, _ context: ChangeContext) async throws
        -> RolloutChange
    {
        let (plan, change, outages) = try await prepare(
            name, draft, context, raisesRefusal: !context.isRefresh)
        let prefetcher = environment.prefetcher
        let content = try (change.list ?? plan.existing()).content
        await prefetcher.fetchAttachments(of: content.imageReferences, scope: .rootAttachments)
        try await commit(change, to: name)
        refreshed[name] = environment.clock.now
        refusals[name] = nil
        if let reason = outages.first, draft.refreshSeconds != nil {
            noteFailedRefresh(of: name, reason)
        } else if failedRefreshes.removeValue(forKey: name) != nil || change.deletedTags.isEmpty {
            refreshProblems[name] = nil
        }
        return try RolloutChange(change, of: plan, draft: draft, author: context.author, prefetcher)
    }

    /// - Returns: also the notes about names whose registry is unreachable.
    private func prepare(_ name: String, _ draft: RolloutDraft, _ context: ChangeContext, raisesRefusal: Bool)
        async throws
        -> (HeadOfficePlan, HeadOfficePlan.Change, outages: [String])
    {
        try plan(for: name).require(revision: context.expectedRevision)
        if let last = lists[name], last.signer != key.id, !last.rollout.removed {
            throw CommandFailure(
                .usage, "\(name) is a rollout of \(last.signer); change it there, or use another name")
        }
        // An author who may not send settings is refused before they are parsed.
        var unresolved = Rollout.Content()
        unresolved.settings = draft.settings
        try await context.authorize(unresolved)
        let empty = Rollout(name, after: nil, Rollout.Content(), draft.delivery, now: 1)
        if let defect = empty.defect ?? draft.settings.flatMap(FleetEnvironment.defect) {
            throw CommandFailure(.usage, defect)
        }
        guard !draft.delivery.targets.isEmpty, (1...1 << 30).contains(draft.refreshSeconds ?? 1) else {
            throw CommandFailure(.usage, "a rollout needs a target, and a refresh interval must be positive")
        }
        var resolver = DraftResolver(
            environment.prefetcher, after: heldRevisions(of: name), isStrict: context.isStrict)
        let content: Rollout.Content
        do { content = try await resolver.resolve(draft) } catch {
            if raisesRefusal { noteRefusal(of: name, among: resolver.refusals) }
            throw error
        }
        try await context.authorize(content)
        // Sites may have reported a lost list in the meantime.
        let plan = plan(for: name)
        var change = try plan.create(draft, resolvedTo: content, author: context.author)
        change.notes = resolver.notes + change.notes
        change.deletedTags = resolver.deletedTags
        return (plan, namingWinners(change, of: plan), resolver.outages)
    }

    func rollBack(_ name: String, to revision: Int?, _ context: ChangeContext) async throws -> RolloutChange {
        try await lock.locked { @Sendable [self] in
            try requireDecision(on: name)
            let plan = plan(for: name)
            _ = try plan.existing()
            try plan.require(revision: context.expectedRevision)
            var change = namingWinners(try plan.rollBack(to: revision, author: context.author), of: plan)
            if let restored = change.list?.restores, hasFailedRun(of: name, revision: restored) {
                change.notes.append(
                    "the program has failed for revision \(restored); to go further back, choose a --revision from "
                        + "edgenode rollout history \(name)")
            }
            if let list = change.list {
                try await context.authorize(list.content)
                try await commit(change, to: name)
            }
            return try RolloutChange(
                change, of: plan, draft: nil, author: context.author, environment.prefetcher)
        }
    }

    /// Whether a node reports that the program has failed for its active revision, which has this number.
    private nonisolated func hasFailedRun(of name: String, revision: Int) -> Bool {
        table.value.acceptedRows(of: environment.inventory).contains { row in
            let progress = row.signed.report.rollouts[name]?.progress
            return progress?.activeRevision == revision && progress?.run?.state == .failed
        }
    }

    /// - Parameter id: the revision to promote, if it must be a certain one.
    func promote(_ name: String, id: UInt64? = nil, _ context: ChangeContext) async throws -> RolloutChange {
        try await lock.locked { @Sendable [self] in
            try requireDecision(on: name)
            let plan = plan(for: name)
            let current = try plan.existing()
            try plan.require(revision: context.expectedRevision)
            guard let change = try plan.promote(id: id, author: context.author) else {
                return RolloutChange(name: name, revision: current.revision, changed: false)
            }
            try await context.authorize(current.content)
            try await commit(change, to: name)
            return RolloutChange(name: name, revision: current.revision)
        }
    }

    func retry(_ name: String, _ context: ChangeContext) async throws -> RolloutChange {
        try await lock.locked { @Sendable [self] in
            try requireDecision(on: name)
            let plan = plan(for: name)
            let current = try plan.existing()
            try plan.require(revision: context.expectedRevision)
            try await context.authorize(current.content)
            try await commit(try plan.retry(), to: name)
            let notes = current.delivery.window.map { ["programs start only in the window \($0)"] }
            return RolloutChange(name: name, revision: current.revision, notes: notes ?? [])
        }
    }

    func remove(_ name: String) async throws -> RolloutChange {
        try await lock.locked { @Sendable [self] in
            let change = try plan(for: name).remove()
            try await commit(change, to: name)
            return RolloutChange(name: name, revision: change.list?.revision ?? 1)
        }
    }

    // MARK: saving

    /// Call it with the lock.
    /// - Parameter isMerge: whether the list may replace one with the same serial.
    func commit(_ change: HeadOfficePlan.Change, to name: String, isMerge: Bool = false) async throws {
        let signed = try change.list.map { try SignedRollout($0, key: key) }
        let (before, last) = (records[name], lists[name]?.rollout)
        if change.isRecordFirst { try await save(change.record, for: name) }
        do { if let signed { try await site.library.add(signed, replacesSameSerial: isMerge) } } catch {
            if change.isRecordFirst { try await save(before, for: name) }
            throw error
        }
        if !change.isRecordFirst { try await save(change.record, for: name) }
        if !isMerge, let list = change.list, !list.removed, list.id != last?.id {
            logger.notice("signed revision \(list.revision) of rollout \(name)")
        }
    }

    private func save(_ record: PublishedRollout?, for name: String) async throws {
        let prefetcher = environment.prefetcher
        let contents = record?.history.map(\.content) ?? []
        try await environment.node.pins.set(
            Set(contents.flatMap { try $0.pins(prefetcher) }),
            tags: prefetcher.tagNames(of: contents.flatMap(\.imageReferences)), for: .publishedRollout(name))
        var next = records
        next[name] = record
        try await file.save(json: next)
        savedRecords.update { [next] in $0 = next }
        if record == nil { refusals[name] = nil }
        if record?.draft.refreshSeconds == nil {
            refreshProblems[name] = nil
            failedRefreshes[name] = nil
        }
    }

    /// Holds the content of all rollouts again, because the store may have been replaced.
    /// Retries until that succeeds, because a reload may add a missing registry.
    func restoreHolds() async {
        var pending = Set(records.keys)
        await PeriodicTask.run(clock: environment.clock.monotonic) {
            var problems: [Problem] = []
            for name in pending {
                do {
                    try await lock.locked { @Sendable [self] in
                        // The node may have stopped in the middle of a removal.
                        let isRemoved = lists[name]?.rollout.removed == true
                        try await save(isRemoved ? nil : records[name], for: name)
                    }
                    pending.remove(name)
                } catch RegistryDirectoryError.unknown(let registry) {
                    problems.append(
                        Problem(.rolloutRegistryUnknown, subject: name, ["registry": "\(registry)"]))
                } catch {
                    problems.append(Problem(.rolloutNotPinned, subject: name, ["reason": "\(error)"]))
                }
            }
            if !Task.isCancelled { logger.problems.set(problems, for: .node("rollout pins")) }
            return pending.isEmpty ? nil : .seconds(3)
        }
    }
}
