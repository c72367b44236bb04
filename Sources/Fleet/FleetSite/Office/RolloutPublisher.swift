import ChunkStore
import FleetModel
import Gossip
import Logging
import OCI
import Prefetch
import Support
import Workloads

import struct FoundationEssentials.Date

/// Creates and signs the revisions of this node's own rollouts, and keeps their content pinned.
actor RolloutPublisher {
    struct Record: Codable, Sendable {
        var draft: RolloutDraft
        /// The revisions to which a rollback can return, oldest first, and then the current one.
        var history: [Rollout]
        /// The revisions in `history` that were rolled back, or replaced before they had passed their canaries.
        var withdrawn: Set<Int> = []
        /// The recent revisions for `rollout history`, oldest first. Nil in a file of release 0.3.0.
        var log: [RolloutHistory.Revision]?
        /// The number of changes to the draft that created no revision. A record that was rebuilt from a site's list
        /// has -1, so that a peer's original wins.
        var edits: Int?

        /// Makes `rollout` the current revision, and drops those that a rollback no longer needs.
        mutating func append(_ rollout: Rollout, after current: Rollout?) {
            // Of the rollbacks only the current one is kept, since the revisions that they restore have the same content.
            history.removeAll { $0.restores != nil }
            if let current, !current.promoted { withdrawn.insert(current.revision) }
            if let restored = rollout.restores {
                withdrawn.formUnion(history.map(\.revision).filter { $0 > restored })
                withdrawn.remove(restored)
            }
            while history.count > RolloutPublisher.historyLimit - (rollout.restores == nil ? 1 : 0) {
                history.remove(at: history.firstIndex { withdrawn.contains($0.revision) } ?? 0)
            }
            withdrawn.formIntersection(history.map(\.revision))
            history.append(rollout)
        }
    }

    private static let historyLimit = 3
    /// How far a reported serial may be ahead of the clock, in seconds, and a reported revision ahead of this node's.
    /// A site must not be able to use up the numbers.
    private static let (serialLead, revisionLead): (Int64, Int) = (366 * 86400, 10_000)

    /// The reason why the last scheduled resolution of each rollout failed.
    var refreshFailures: [String: String] = [:]
    let key: NodeKey
    let library: RolloutLibrary
    private let table: Watched<FleetTable>
    private let started = (wall: Int64(Date.now.timeIntervalSince1970 * 1000), steady: ContinuousClock.now)
    private let pins: ManagedPins
    let environment: Watched<FleetEnvironment>
    private let file: StateFile
    let logger: Logger
    let lock = AsyncMutex()
    /// Access checks read the records on the event loop.
    nonisolated let savedRecords = Watched<[String: Record]>([:])
    var records: [String: Record] { savedRecords.value }
    private var deltas = RolloutDeltas()
    private var refreshed: [String: ContinuousClock.Instant] = [:]
    /// The candidates whose canaries are complete, since when, and how long they must stay so.
    private nonisolated let trials = Watched<
        [String: (id: UInt64, since: ContinuousClock.Instant, seconds: Int)]
    >([:])

    /// Blocks.
    init(
        key: NodeKey, directory: String, library: RolloutLibrary, table: Watched<FleetTable>,
        pins: ManagedPins,
        environment: Watched<FleetEnvironment>, logger: Logger
    ) {
        (self.key, self.library, self.pins, self.environment, self.logger) = (
            key, library, pins, environment, logger
        )
        self.table = table
        file = StateFile("\(directory)/drafts.json")
        do {
            let saved = try file.read([String: Record].self) ?? [:]
            savedRecords.update { $0 = saved }
        } catch {
            logger.critical("\(directory)/drafts.json is corrupt; create the rollouts again: \(error)")
        }
    }

    private var now: Int64 { Int64(Date.now.timeIntervalSince1970) }

    /// Returns the rollout if this node has signed it and it is not removed.
    nonisolated func own(_ name: String) -> Rollout? {
        library.lists.value[name].flatMap { $0.signer == key.id && !$0.rollout.removed ? $0.rollout : nil }
    }

    private func existing(_ name: String) throws -> Rollout {
        if let rollout = own(name) { return rollout }
        throw CommandFailure(
            .usage, "this node has created no rollout named \(name); see edgenode rollout list")
    }

    // MARK: after a restore

    /// Pins the content of all rollouts again, because the store may have been replaced.
    /// Retries until that succeeds, because a reload may add a missing registry.
    func restorePins() async {
        var (pending, isRetry) = (Set(records.keys), false)
        while !pending.isEmpty {
            if isRetry { do { try await Task.sleep(for: .seconds(3)) } catch { return } }
            for name in pending {
                do {
                    try await lock.locked { @Sendable in try await self.save(self.records[name], for: name) }
                    pending.remove(name)
                    if isRetry { logger.notice("pinned the content of rollout \(name)") }
                } catch {
                    if Task.isCancelled { return }
                    if isRetry { continue }
                    let reason = "\(error)".replacing(
                        "add a [[registry.upstream]] with that name",
                        with:
                            "restore its [[registry.hosted]] or [[registry.upstream]] table (edgenode setup writes conf.d/setup.toml), and restart the node"
                    )
                    logger.critical("failed to pin the content of rollout \(name), retrying: \(reason)")
                }
            }
            isRetry = true
        }
    }

    /// Returns the newest list that a site reports, if it is newer than this node's. This node has then been restored
    /// or reverted.
    private func lostList(of name: String) -> NodeReport.Entry? {
        let (own, limit) = (
            library.lists.value[name]?.rollout.serial ?? 0, UInt64(clamping: now + Self.serialLead)
        )
        return reportedEntries(of: name).filter { $0.serial > own && $0.serial < limit }
            .max { $0.serial < $1.serial }
    }

    /// What the nodes whose reports count say about a rollout.
    nonisolated func reportedEntries(of name: String) -> [NodeReport.Entry] {
        table.value.acceptedRows(of: environment.value.inventory()).compactMap {
            $0.signed.report.rollouts[name]
        }
    }

    /// Numbers a new revision so that the sites with a lost list accept it.
    /// - Returns: whether there are such sites.
    @discardableResult
    private func supersedeLostList(by next: inout Rollout) -> Bool {
        guard let lost = lostList(of: next.name) else { return false }
        next.serial = max(next.serial, lost.serial + 1)
        next.id = next.serial
        if let active = lost.progress.activeRevision, active < next.revision + Self.revisionLead {
            next.revision = max(next.revision, active + 1)
        }
        return true
    }

    /// Whether each known site has reported since the start, or has had time to.
    private var hasHeardFromSites: Bool {
        let (start, uptime) = (started.wall, ContinuousClock.now - started.steady)
        return table.value.rows.values.allSatisfy {
            $0.received >= start || uptime > min($0.signed.report.interval, .seconds(600)) + .seconds(15)
        }
    }

    // MARK: history

    /// A node without the rollout's record knows only the revisions in its signed list.
    func history(of name: String) -> RolloutHistory? {
        guard let current = library.lists.value[name]?.rollout, !current.removed else { return nil }
        var history = RolloutHistory(
            name: name, revisions: records[name]?.log ?? [],
            restorable: restorable(before: current).map(\.revision))
        if history.revisions.isEmpty {
            for var old in restorable(before: current) {
                old.promoted = old.promoted || records[name]?.withdrawn.contains(old.revision) == false
                history.record(old)
            }
        }
        if let released = current.releasedRevision, released.id >= history.revisions.last?.id ?? 0 {
            history.record(released)
        }
        history.record(current)
        history.revisions[history.revisions.count - 1].canarySeconds = records[name]?.draft.canarySeconds(
            of: current)
        return history
    }

    private func restorable(before current: Rollout) -> [Rollout] {
        (records[current.name]?.history ?? []).filter { $0.restores == nil && $0.id < current.id }
    }

    /// A candidate that release 0.3.0 has signed does not name the released revision, but the record has it.
    private func released(_ name: String) -> Rollout? {
        guard let current = own(name) else { return nil }
        return current.releasedRevision
            ?? restorable(before: current).last { records[name]?.withdrawn.contains($0.revision) == false }
    }

    private func check(_ context: ChangeContext, _ name: String) throws {
        guard let expected = context.expectedRevision else { return }
        let newest = history(of: name)?.revisions.last
        guard expected != newest?.revision ?? 0 else { return }
        let state = newest.map { "is at revision \($0.revision)" + ($0.author.map { " (by \($0))" } ?? "") }
        throw CommandFailure(
            .incomplete,
            "nothing was changed: \(name) \(state ?? "does not exist"), but --if-revision is \(expected); see edgenode rollout "
                + (newest == nil ? "list" : "history \(name)"))
    }

    /// Describes the step from the newest revision to `next`, which may be that revision itself.
    private func change(
        to next: Rollout, from draft: RolloutDraft? = nil, _ context: ChangeContext, notes: [String]
    ) -> RolloutChange {
        let prefetcher = environment.value.prefetcher
        let newest = history(of: next.name)?.revisions.last?.qualified(prefetcher)
        let same = newest?.id == next.id ? newest : nil
        var details = same ?? RolloutHistory.Revision(next, author: context.author).qualified(prefetcher)
        details.canarySeconds = draft?.canarySeconds(of: next)
        var notes = notes
        if draft != nil, let history = history(of: next.name) {
            for image in details.images where newest?.images.contains(image) != true {
                guard let old = history.abandonedRevision(with: image) else { continue }
                notes.append(
                    "\(image.text) is the build of revision \(old.revision), which was \(old.outcome.label)")
            }
        }
        return RolloutChange(
            name: next.name, revision: next.revision, changed: same == nil, notes: notes, details: details,
            diff: RolloutDiff(from: newest, to: details))
    }

    // MARK: changes

    func create(_ name: String, _ draft: RolloutDraft, _ context: ChangeContext) async throws -> RolloutChange
    {
        try await lock.locked { @Sendable in try await self.publish(name, draft, context) }
    }

    /// Returns what `create` would do, without signing or pinning anything.
    func plan(_ name: String, _ draft: RolloutDraft, _ context: ChangeContext) async throws -> RolloutChange {
        let (next, notes) = try await lock.locked { @Sendable in try await self.prepare(name, draft, context)
        }
        var change = change(to: next, from: draft, context, notes: notes)
        do {
            change.estimate = try await TransferEstimate(
                of: next.content, after: released(name), environment.value)
        } catch {
            try Task.checkCancellation()
            change.notes.append("the WAN traffic is unknown: \(error)")
        }
        return change
    }

    private func publish(_ name: String, _ draft: RolloutDraft, _ context: ChangeContext) async throws
        -> RolloutChange
    {
        let (next, notes) = try await prepare(name, draft, context)
        await environment.value.prefetcher.fetchAttachments(
            of: next.content.imageReferences, scope: .rootAttachments)
        refreshed[name] = .now
        refreshFailures[name] = nil
        let change = change(to: next, from: draft, context, notes: notes)
        if change.changed {
            let base = released(name)
            try await sign(next, draft: draft, author: context.author)
            if let base { deltas.start(next, after: base, environment.value, logger: logger) }
        } else {
            var record = records[name] ?? Record(draft: draft, history: [next])
            if record.draft != draft { record.edits = min(max(0, record.edits ?? 0), .max - 1) + 1 }
            record.draft = draft
            try await save(record, for: name)
        }
        return change
    }

    /// Resolves a draft to the next revision, or to the current one if nothing has changed.
    private func prepare(_ name: String, _ draft: RolloutDraft, _ context: ChangeContext) async throws -> (
        Rollout, notes: [String]
    ) {
        try check(context, name)
        let last = library.lists.value[name]
        if let last, last.signer != key.id, !last.rollout.removed {
            throw CommandFailure(
                .usage, "\(name) is a rollout of \(last.signer); change it there, or use another name")
        }
        // An author who may not send settings is refused before they are parsed.
        var unresolved = Rollout.Content()
        unresolved.settings = draft.settings
        try await context.authorize(unresolved)
        var next = Rollout(name, after: last?.rollout, Rollout.Content(), draft.delivery, now: now)
        if let defect = next.defect ?? draft.settings.flatMap(environment.value.settingsDefect) {
            throw CommandFailure(.usage, defect)
        }
        guard !draft.delivery.targets.isEmpty, (1...1 << 30).contains(draft.refreshSeconds ?? 1) else {
            throw CommandFailure(.usage, "a rollout needs a target, and a refresh interval must be positive")
        }
        var notes: [String] = []
        next.content = try await resolve(draft, notes: &notes)
        try await context.authorize(next.content)
        if let defect = next.defect { throw CommandFailure(.usage, defect) }
        if !next.promoted { next.released = released(name).map(Rollout.Release.init) }
        if supersedeLostList(by: &next) {
            notes.append(
                "this replaces a newer revision that sites have and this node has lost, so their tags may move back"
            )
        } else if let current = own(name),
            (current.content, current.delivery) == (next.content, next.delivery)
        {
            return (current, notes)
        }
        return (next, notes)
    }

    /// Creates a revision with the content of an earlier one. It has no window and no canaries. If the newest revision
    /// is a rollback already, only another `revision` changes anything.
    func rollBack(_ name: String, to revision: Int?, _ context: ChangeContext) async throws -> RolloutChange {
        try await lock.locked { @Sendable in try await self.restore(name, revision, context) }
    }

    private func restore(_ name: String, _ requested: Int?, _ context: ChangeContext) async throws
        -> RolloutChange
    {
        let current = try existing(name)
        try check(context, name)
        let revision = requested ?? current.restores
        if revision != nil, revision == current.restores, lostList(of: name) == nil {
            let note = "to go further back, choose a --revision from edgenode rollout history \(name)"
            return change(to: current, context, notes: requested == nil ? [note] : [])
        }
        let earlier = restorable(before: current)
        let withdrawn = records[name]?.withdrawn ?? []
        let found = earlier.last { old in
            revision.map { $0 == old.revision }
                ?? (!withdrawn.contains(old.revision) && old.content != current.content)
        }
        guard let found, var draft = records[name]?.draft else {
            let known = earlier.map { "\($0.revision)" }.joined(separator: ", ")
            throw CommandFailure(
                .usage,
                "\(name) has no \(revision.map { "earlier revision \($0)" } ?? "earlier revision that all sites were given")"
                    + (known.isEmpty ? "" : "; choose one with --revision: \(known)"))
        }
        try await context.authorize(found.content)
        var delivery = current.delivery
        (delivery.window, delivery.canaries) = (nil, [])
        var next = Rollout(name, after: current, found.content, delivery, now: now)
        next.restores = found.revision
        supersedeLostList(by: &next)
        var notes =
            draft.refreshSeconds == nil
            ? [] : ["the scheduled refresh is off until you create the rollout again"]
        if found.content.images != current.content.images {
            notes.append(
                "only the sites' tags move back; the head office's own tags stay until you push them again")
        }
        if !Set(current.content.files).isSubset(of: found.content.files) {
            notes.append("newer module versions stay available, also as @latest")
        }
        draft.refreshSeconds = nil
        let change = change(to: next, context, notes: notes)
        try await sign(next, draft: draft, author: context.author)
        return change
    }

    /// Lets all targets proceed.
    /// - Parameter id: the revision to promote, if it must be a certain one.
    func promote(_ name: String, id: UInt64? = nil, _ context: ChangeContext) async throws -> RolloutChange {
        try await lock.locked { @Sendable in try await self.release(name, id, context) }
    }

    private func release(_ name: String, _ id: UInt64?, _ context: ChangeContext) async throws
        -> RolloutChange
    {
        var rollout = try existing(name)
        try check(context, name)
        guard !rollout.promoted, rollout.id == id ?? rollout.id else {
            return RolloutChange(name: name, revision: rollout.revision, changed: false)
        }
        try await context.authorize(rollout.content)
        (rollout.promoted, rollout.serial, rollout.released) = (true, rollout.serial + 1, nil)
        try await library.add(try SignedRollout(rollout, key: key))
        if var record = records[name], var log = history(of: name)?.revisions {
            log[log.count - 1].promotedBy = context.author
            record.log = log
            try await save(record, for: name)
        }
        return RolloutChange(name: name, revision: rollout.revision)
    }

    /// - Parameter isReported: whether a site has the rollout. It can then be removed even if this node has lost it.
    func remove(_ name: String, isReported: Bool) async throws -> RolloutChange {
        try await lock.locked { @Sendable in
            let last =
                isReported && self.library.lists.value[name] == nil ? nil : try await self.existing(name)
            var removal = Rollout(
                name, after: last, Rollout.Content(), Rollout.Delivery(), now: await self.now)
            await self.supersedeLostList(by: &removal)
            (removal.removed, removal.revision) = (true, last?.revision ?? 1)
            try await self.library.add(try SignedRollout(removal, key: self.key))
            try await self.save(nil, for: name)
            return RolloutChange(name: name, revision: removal.revision)
        }
    }

    func sign(_ rollout: Rollout, draft: RolloutDraft, author: String?) async throws {
        let before = records[rollout.name]
        var log = self.history(of: rollout.name) ?? RolloutHistory(name: rollout.name)
        log.record(rollout, author: author)
        var rollout = rollout
        let withdrawn = log.revisions.filter(\.outcome.isAbandoned).map(\.revision)
        rollout.withdrawn = withdrawn.isEmpty ? nil : withdrawn
        let signed = try SignedRollout(rollout, key: key)
        var record = before ?? Record(draft: draft, history: [])
        record.append(rollout, after: own(rollout.name))
        (record.draft, record.log, record.edits) = (draft, log.revisions, nil)
        try await save(record, for: rollout.name)
        do { try await library.add(signed) } catch {
            try await save(before, for: rollout.name)
            throw error
        }
        logger.notice("signed revision \(rollout.revision) of rollout \(rollout.name)")
    }

    func save(_ record: Record?, for name: String) async throws {
        let prefetcher = environment.value.prefetcher
        let patterns = try (record?.history ?? []).flatMap { try $0.content.pins(prefetcher) }
        let tags = try prefetcher.tagNames(of: (record?.history ?? []).flatMap(\.content.imageReferences))
        try await pins.set(Set(patterns), tags: tags, for: .publishedRollout(name))
        var next = records
        next[name] = record
        try await file.save(json: next)
        savedRecords.update { [next] in $0 = next }
        if record == nil { refreshFailures[name] = nil }
        if record == nil || record?.history.last?.restores != nil { deltas.cancel(name) }
    }

    func cancelDeltas() { deltas.cancelAll() }

    // MARK: resolving

    private func resolve(_ draft: RolloutDraft, notes: inout [String]) async throws -> Rollout.Content {
        let prefetcher = environment.value.prefetcher
        var (content, failures) = (Rollout.Content(), [String]())
        var (images, resolved) = (Set<Rollout.Image>(), Set<String>())
        // An entry can select many tags.
        for entry in draft.images where failures.count < 20 && images.count <= Rollout.imageLimit {
            do {
                let selected = try await prefetcher.images(selectedBy: entry.name)
                if try TagSelector(entry.name) != nil {
                    notes.append(TagSelector.note(entry.name, chose: selected))
                }
                for named in selected where resolved.insert("\(named)").inserted {
                    let (image, warning) = try await prefetcher.resolve(named, revalidates: true)
                    if warning != nil {
                        notes.append("\(named) was resolved from the cache and may be outdated")
                    }
                    guard let digest = image.digest else { continue }
                    let link = try await prefetcher.store.peekReference(
                        ReferenceName(prefetcher.pin(of: image)))
                    images.insert(
                        Rollout.Image(
                            image.repository, tag: image.tag, digest: digest,
                            isPrivate: link?.access != .public))
                }
            } catch {
                try Task.checkCancellation()
                failures.append((entry.location.map { "\($0): " } ?? "") + "\(entry.name): \(error)")
            }
        }
        for name in Set(draft.files).sorted() where failures.count < 20 {
            guard let file = try await prefetcher.store.peekReference(ReferenceName(name)) else {
                failures.append("\(name) is not in the store; raise store.capacity and try again")
                continue
            }
            content.files.append(
                Rollout.File(name: name, size: file.size, h1: file.h1, isPrivate: file.access != .public))
        }
        guard failures.isEmpty else { throw CommandFailure(.incomplete, failures.joined(separator: "\n")) }
        (content.images, content.settings) = (images.sorted { $0.text < $1.text }, draft.settings)
        guard content != Rollout.Content() else {
            throw CommandFailure(.usage, "the sources name no image or module")
        }
        return content
    }

    // MARK: schedules

    /// Promotes the rollouts whose canaries are complete.
    func promoteCanaries(_ status: @Sendable () -> FleetStatus) async {
        for (name, record) in records {
            guard let rollout = own(name), !rollout.promoted else { continue }
            let canaries = status().sites.filter {
                rollout.isCanary(SiteIdentity(name: $0.name, labels: $0.labels))
            }
            guard !canaries.isEmpty,
                canaries.allSatisfy({ $0.rollouts[name]?.state == .complete && $0.state != .offline })
            else {
                trials.update { $0[name] = nil }
                continue
            }
            let since =
                trials.value[name].flatMap { $0.id == rollout.id ? $0.since : nil } ?? ContinuousClock.now
            trials.update { $0[name] = (rollout.id, since, record.draft.canarySeconds) }
            guard .now - since >= .seconds(record.draft.canarySeconds)
            else { continue }
            do { _ = try await promote(name, id: rollout.id, ChangeContext(author: "canaries")) } catch {
                logger.error("failed to promote rollout \(name): \(error)")
            }
        }
    }

    /// Nil unless the canaries of the newest revision are complete.
    nonisolated func canarySecondsLeft(_ name: String) -> Int? {
        guard let trial = trials.value[name], trial.id == own(name)?.id,
            (1..<RolloutDraft.manualPromotion).contains(trial.seconds)
        else { return nil }
        return max(0, trial.seconds - Int((ContinuousClock.now - trial.since).components.seconds))
    }

    var hasDueRefresh: Bool { records.keys.contains(where: isRefreshDue) }

    private func isRefreshDue(_ name: String) -> Bool {
        guard let seconds = records[name]?.draft.refreshSeconds, own(name) != nil else { return false }
        return refreshed[name].map { .now - $0 >= .seconds(seconds) } ?? hasHeardFromSites
    }

    /// Resolves the images of the rollouts that are due, and creates revisions for those that have changed.
    func refresh() async {
        for name in records.keys {
            await lock.locked { @Sendable in await self.refresh(name) }
        }
    }

    private func refresh(_ name: String) async {
        guard let draft = records[name]?.draft, isRefreshDue(name) else { return }
        // The tags of a restored node may be older than those of its sites.
        guard lostList(of: name) == nil else {
            refreshed[name] = .now
            refreshFailures[name] =
                "sites have a newer revision than this node; check its tags, and create the rollout again"
            return
        }
        do { _ = try await publish(name, draft, ChangeContext(author: "refresh")) } catch {
            if refreshFailures[name] == nil { logger.warning("failed to refresh rollout \(name): \(error)") }
            (refreshed[name], refreshFailures[name]) = (.now, "\(error)")
        }
    }
}
