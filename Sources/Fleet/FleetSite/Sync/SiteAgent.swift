import FleetModel
import FleetPlan
import Gossip
import Logging
import Prefetch
import PullThrough
import SiteClients
import Support
import Workloads

/// Installs the rollouts that other nodes have signed.
///
/// Each rollout has two tasks: a worker that installs its newest revision, and a `RevisionKeeper` for the active one.
actor SiteAgent {
    private struct Worker {
        /// That of the list.
        let serial: UInt64
        let site: SiteIdentity
        let task: Task<Void, Never>
    }

    /// What a rollout's tags and its keeper depend on.
    private struct Activation: Equatable {
        let id: UInt64
        let precedence: TagPrecedence
        let isTargeted: Bool
    }

    nonisolated let progress = Watched(SiteProgress())
    /// Why the last attempt of each rollout has failed.
    nonisolated let failureKinds = Watched<[String: FailureKind]>([:])
    /// Counts the events after which an attempt or a pass is worth repeating at once.
    nonisolated let wakeUps = Watched(0)
    /// The number of each active revision whose tags are switched, and that has been through a pass.
    nonisolated let settled = Watched<[String: Int]>([:])
    /// The neighbors that cannot reach the head office, while this node can.
    nonisolated let cutOffNeighbors = Watched<Set<NodeID>>([])
    nonisolated let others = Watched(OtherRecords())
    /// The rollouts for which the last merge of the others' records has failed. It is set after every merge.
    nonisolated let mergeFailures = Watched<[String: MergeFailure]>([:])
    /// By rollout: the revision that the site has activated, and that this node has missed.
    nonisolated let leadingRevisions = Watched<[String: Rollout]>([:])
    let library: RolloutLibrary
    let records: SiteRecords
    let runs: SiteRuns
    let environment: Watched<FleetEnvironment>
    private let node: NodeID
    private let logger: Logger
    /// The result of each worker's last attempt.
    private nonisolated let outcomes = Watched<[String: RolloutProgress]>([:])
    private var workers: [String: Worker] = [:]
    private var keepers: [String: Task<Void, Never>] = [:]
    private let lock = AsyncMutex()

    init(
        _ library: RolloutLibrary, _ records: SiteRecords, runs: RunLedger,
        _ environment: Watched<FleetEnvironment>, logger: Logger
    ) {
        node = environment.value.node.key.id
        self.library = library
        self.records = records
        self.runs = SiteRuns(runs)
        self.environment = environment
        self.logger = logger
    }

    /// The images of the parents that this node's `[keep]` and active revisions need; nil if they are not known.
    nonisolated var namesInUse: Set<String>? {
        let current = environment.value
        guard var names = current.node.keeper.namesInUse.value, let registries = current.parentRegistries
        else {
            return nil
        }
        let images = records.records.value.values.flatMap(\.active.content.imageReferences)
        do {
            names.formUnion(try current.prefetcher.tagNames(of: images))
            names.formUnion(try images.map(current.prefetcher.pin))
        } catch { return nil }
        return Set(
            names.map { String($0.dropFirst("oci/".count)) }.filter {
                registries.contains(String($0.prefix { $0 != "/" }))
            })
    }

    /// The active revision, once the tags point to it and the node has checked it. Nil if the rollout does not target the
    /// site.
    nonisolated func settledRevision(of name: String) -> Int? { settled.value[name] }

    /// Returns the saved record with the results of the programs so far, which decide the target of a rollback.
    nonisolated func record(of name: String) -> InstalledRollout? {
        var record = records.records.value[name]
        record?.noteRuns(runs.results(of: name))
        return record
    }

    nonisolated func wake() { wakeUps.update { $0 += 1 } }

    /// Takes note of the rollouts that a reply offers. Those of the first reply are older than this machine, unless it
    /// has lists from an earlier release.
    nonisolated func noteOffers(_ names: Set<String>) async {
        do { try await records.setInitialRollouts(library.lists.value.isEmpty ? names : []) } catch {
            logger.error("failed to save the rollouts of the first report: \(error)")
        }
    }

    /// Points the tags at the saved records. A power cut or a full disk may have kept the last switch from being stored.
    nonisolated func restoreTags() async {
        for (name, installed) in records.records.value {
            await environment.value.watchPulls(of: name, installed, isNew: false)
            do { try await switchTags(of: name) } catch {
                logger.warning("failed to restore the tags of rollout \(name): \(error)")
            }
        }
    }

    /// Points the tags at a rollout's saved record.
    private nonisolated func switchTags(of name: String) async throws {
        let store = RolloutStore(environment: environment.value, records: records)
        try await store.switchTags(of: records.records.value[name]?.contents ?? [], for: name)
            .requireSuccess()
    }

    // MARK: running

    func run() async {
        async let clients: Void = followClients()
        async let site: Void = followSite()
        async let activations: Void = followActivations()
        await followLists()
        _ = await (clients, site, activations)
        let tasks = workers.values.map(\.task) + keepers.values
        for task in tasks { task.cancel() }
        for task in tasks { await task.value }
    }

    private func followLists() async {
        while !Task.isCancelled {
            let lists = library.lists.value
            for signed in lists.values where signed.signer != node {
                guard workers[signed.rollout.name]?.serial != signed.rollout.serial else { continue }
                await restart(signed.rollout.name) {}
            }
            for (name, signed) in lists
            where signed.signer == node && (workers[name] != nil || records.records.value[name] != nil) {
                // The node has become one of the rollout's publishers, whose tags must not be pinned.
                do {
                    try await restart(name) { try await self.releaseContent(of: signed.rollout) }
                } catch {
                    logger.error("failed to release the installed revision of \(name): \(error)")
                }
                progress.update { $0.remove(name) }
            }
            _ = try? await library.lists.wait { $0 != lists }
        }
    }

    /// A download that began under other labels must not end in an activation.
    private func followSite() async {
        while !Task.isCancelled {
            let site = environment.value.site
            for (name, worker) in workers where worker.site != site { await restart(name) {} }
            _ = try? await environment.wait { $0.site != site }
        }
    }

    /// Gives each active revision a keeper of its own, and has the other rollouts review the tags that they share.
    private func followActivations() async {
        var known: [String: Activation] = [:]
        while let all = try? await records.records.wait(until: { [known] in Self.activations(in: $0) != known
        }) {
            let current = Self.activations(in: all)
            wake()
            for name in Set(known.keys).union(current.keys) where known[name] != current[name] {
                await restartKeeper(of: name)
            }
            known = current
        }
    }

    private static func activations(in records: [String: InstalledRollout]) -> [String: Activation] {
        records.mapValues {
            Activation(id: $0.active.id, precedence: $0.tagPrecedence, isTargeted: $0.isTargeted)
        }
    }

    /// Returns when the results of the last keeper are discarded.
    private func restartKeeper(of name: String) async {
        let last = keepers[name]
        last?.cancel()
        let hasEnded = OneShot<Void>()
        keepers[name] = Task {
            await last?.value
            settled.update { $0[name] = nil }
            progress.update { $0.endUpkeep(of: name) }
            environment.value.node.clients.setOmittedPlatforms([:], of: name)
            hasEnded.fulfil(())
            guard let record = records.records.value[name], record.isTargeted else { return }
            await RevisionKeeper(record.active, agent: self).run()
        }
        try? await hasEnded.value()
    }

    /// Repeats the attempts when the clients' platforms, or the node's listener or addresses, have changed.
    private nonisolated func followClients() async {
        async let _: Void = PeriodicTask.run(clock: environment.value.clock.monotonic) {
            await PlatformResponder.askNeighbors(self.environment.value)
            return self.environment.value.settings.interval * 4
        }
        let changes = environment.value.node.clients.changes
        var seen = changes.value
        while let next = try? await changes.wait(until: { $0 != seen }) {
            seen = next
            wake()
        }
    }

    // MARK: commands

    /// Starts a new attempt to install a rollout, and returns its result, or nil if it continues beyond the timeout.
    nonisolated func install(_ name: String, within timeout: Duration) async throws -> RolloutProgress? {
        await restart(name) { self.outcomes.update { $0[name] = nil } }
        await restartKeeper(of: name)
        let clock = environment.value.clock.monotonic
        let deadline = clock.now + timeout
        let outcome = try await outcomes.wait(within: timeout, clock: clock) { $0[name] != nil }[name]
        guard outcome?.state == .complete, let active = records.records.value[name]?.active else {
            return outcome
        }
        return try await progress.wait(within: deadline - clock.now, clock: clock) {
            $0.result(ofKeeping: active) != nil
        }.result(ofKeeping: active)
    }

    /// Returns to the last good release, until one with other content is signed.
    /// Repeating the call changes nothing.
    /// - Parameter revision: the revision to return to. It may be a withdrawn one. The newest one ends the rollback.
    func rollBack(_ name: String, to revision: Int?, neighbors: [NeighborState.Entry]) async throws
        -> LocalRollback
    {
        let time = environment.value.clock.agreedSeconds
        var change: LocalRollback = try await restart(name) { [records, library] in
            guard let before = self.record(of: name), let newest = library.lists.value[name]?.rollout
            else {
                throw CommandFailure(
                    .usage, "this node holds no revision of \(name); see edgenode rollout list")
            }
            var record = before
            try record.rollBackSite(from: newest, to: revision, at: time, neighbors: neighbors)
            try await records.set(record, for: name)
            var notes: [String] = []
            if record.rejected == newest.content {
                let command = "edgenode rollout rollback \(name) --revision"
                notes.append("to undo the rollback, run: \(command) \(newest.revision)")
                if revision == nil, record.active == before.active,
                    let target = record.rollbackTarget(in: newest)
                {
                    notes.append("to leave the active revision too, run: \(command) \(target.revision)")
                }
            }
            return (record.active.revision, record != before, notes)
        }
        // The tags are switched before this returns.
        try await switchTags(of: name)
        let current = environment.value
        let installer = RolloutInstaller(name, platforms: current.prefetcher.platforms, current, self)
        if let active = records.records.value[name]?.active, await installer.lacksParts(of: active) {
            change.notes.append(
                "this node lacks a part of revision \(active.revision); pulls of it fail until the node reaches "
                    + "the head office, or another node that stores it")
        }
        return change
    }

    /// Follows the rollbacks in the other records of the site.
    /// - Returns: the `id` of a revision that has to be added to `fetched` first, or nil.
    func agree(on name: String, with neighbors: [NeighborState.Entry], fetched: [Rollout]) async throws
        -> UInt64?
    {
        let decide: @Sendable () -> SiteAgreement.Step = { [library, environment] in
            guard let list = library.lists.value[name]?.rollout else { return .keep }
            return SiteAgreement(
                list, installed: self.record(of: name), site: environment.value.site,
                neighbors: neighbors,
                fetched: fetched
            ).step
        }
        var step = decide()
        if case .save = step {
            step = try await restart(name) { [records, logger] in
                // The worker may have changed the record before it stopped.
                let step = decide()
                guard case .save(let record) = step else { return step }
                let isSwitch = record.active != records.records.value[name]?.active
                try await records.set(record, for: name)
                if isSwitch {
                    logger.notice(
                        "rollout \(name), revision \(record.active.revision): chosen on another node of the site"
                    )
                }
                return step
            }
        }
        return if case .fetch(let id) = step { id } else { nil }
    }

    /// Releases what this node keeps of a rollout that no longer targets it.
    func release(_ rollout: Rollout) async throws {
        guard !rollout.targets(environment.value.site) else {
            throw CommandFailure(.usage, "\(rollout.name) targets this site; remove it at the head office")
        }
        try await restart(rollout.name) { try await self.releaseContent(of: rollout) }
    }

    /// Runs `change` while no worker for the rollout is running.
    private func restart<Result: Sendable>(_ name: String, _ change: @Sendable () async throws -> Result)
        async rethrows
        -> Result
    {
        try await lock.locked { @Sendable in
            try await self.withoutWorker(name, change)
        }
    }

    private func withoutWorker<Result: Sendable>(
        _ name: String, _ change: @Sendable () async throws -> Result
    )
        async rethrows -> Result
    {
        let task = workers.removeValue(forKey: name)?.task
        task?.cancel()
        await task?.value
        records.setIncomingLimits(nil, for: name)
        defer { start(name) }
        return try await change()
    }

    private func start(_ name: String) {
        guard let signed = library.lists.value[name], signed.signer != node else { return }
        let task = Task { await work(on: signed.rollout) }
        workers[name] = Worker(serial: signed.rollout.serial, site: environment.value.site, task: task)
    }

    // MARK: attempts

    private nonisolated func isHeld(_ rollout: Rollout) -> Bool {
        records.records.value[rollout.name]?.contents.contains(rollout.content) == true
    }

    /// Tries to install a rollout, with as many of the clients' platforms as possible.
    private nonisolated func install(_ rollout: Rollout, _ fallback: inout PlatformFallback)
        async throws(CancellationError) -> RolloutInstaller.Result
    {
        let current = environment.value
        let added = current.addedPlatforms(for: rollout.content, of: rollout.name)
        return try await fallback.run(
            configured: current.prefetcher.platforms, added: added, isHeld: isHeld(rollout)
        ) { (platforms) async throws(CancellationError) -> RolloutInstaller.Result in
            var installer = RolloutInstaller(rollout.name, platforms: platforms, current, self) {
                let detailed = self.addingFigures(to: $0, of: rollout)
                self.progress.update { $0.record(detailed, of: rollout) }
            }
            let isInitial = records.initialRollouts.value?.contains(rollout.name) == true
            return try await installer.run(SitePlan(rollout, isInitial: isInitial, installer.view))
        }
    }

    private nonisolated func releaseContent(of rollout: Rollout) async throws {
        let current = environment.value
        var installer = RolloutInstaller(rollout.name, platforms: current.prefetcher.platforms, current, self)
        var plan = SitePlan(rollout, isInitial: false, installer.view)
        plan.release()
        let result = try await installer.run(plan).progress
        if result.state == .failed { throw ContentFailure(.unavailable, result.detail ?? result.label) }
    }

    private nonisolated func work(on rollout: Rollout) async {
        progress.update { $0.resetBackoff(of: rollout.name) }
        var last: RolloutProgress?
        var fallback = PlatformFallback()
        while !Task.isCancelled {
            guard (try? await waitForSettings(toInstall: rollout)) != nil,
                (try? await waitForAgreement(on: rollout)) != nil
            else { return }
            let current = environment.value
            var seen = wakeUps.value
            guard let outcome = try? await install(rollout, &fallback) else { return }
            if outcome.hasNewLimits { continue }
            let result = outcome.progress
            if records.setIncomingLimits(nil, for: rollout.name) {
                // Lifting the limit wakes the workers, which must not cut the pause after a failure short.
                try? await waitForSettings(toInstall: rollout)
                seen = wakeUps.value
            }
            let failureKind = result.state == .failed ? outcome.failureKind : nil
            failureKinds.update { $0[rollout.name] = failureKind }
            let detailed = addingFigures(to: result, of: rollout)
            let pause = progress.update {
                $0.finish(detailed, of: rollout, interval: current.settings.interval)
            }
            if result != SitePlan.waitingForSettings { outcomes.update { $0[rollout.name] = detailed } }
            guard let pause else { return }
            // The keeper logs the result of its check instead.
            if result.state != .complete, result.state != .untargeted {
                log(result, of: rollout, after: last)
            }
            last = result
            _ = try? await wakeUps.wait(within: pause, clock: current.clock.monotonic) { [seen] in $0 != seen
            }
        }
    }

    nonisolated func log(_ result: RolloutProgress, of revision: Rollout, after last: RolloutProgress?) {
        guard (result.state, result.detail) != (last?.state, last?.detail) else { return }
        logger.log(
            level: result.state == .failed ? .warning : .notice,
            "rollout \(revision.name), revision \(revision.revision): \(result.label)",
            metadata: result.detail.map { ["reason": "\($0)"] })
    }

    /// New settings may limit the bandwidth, choose the platforms or restart the node, so an attempt waits until they
    /// apply or have failed. A rollback to held content does not wait for the settings of the site's profile.
    private nonisolated func waitForSettings(toInstall rollout: Rollout) async throws {
        if !isHeld(rollout) { try await waitForSettingsOfProfile() }
        try await waitForSettingsOfRollouts()
    }

    private nonisolated func waitForSettingsOfProfile() async throws {
        let clock = environment.value.clock.monotonic
        let link = environment.value.node.linkChannel
        _ = try await link.status.wait(within: .seconds(300), clock: clock) { status in
            guard let report = status.settings, let offered = environment.value.offeredSettings else {
                return true
            }
            return report.digest == offered && report.state != .onTrial
        }
    }

    nonisolated func waitForSettingsOfRollouts() async throws {
        let clock = environment.value.clock.monotonic
        _ = try await records.appliedSettings.wait(within: .seconds(10), clock: clock) {
            $0 == records.settings
        }
    }

    nonisolated func addingFigures(to progress: RolloutProgress, of rollout: Rollout)
        -> RolloutProgress
    {
        var progress = progress
        progress.activeRevision = records.records.value[rollout.name]?.active.revision
        let transfer = records.transfers.entry(for: rollout)
        progress.wanBytes = transfer?.wanBytes
        progress.plainBytes = transfer?.plainBytes
        progress.wholeLayers = transfer?.groupedWholeLayers
        return progress
    }
}

package typealias LocalRollback = (revision: Int, changed: Bool, notes: [String])
