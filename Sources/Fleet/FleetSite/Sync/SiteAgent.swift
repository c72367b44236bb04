import FleetModel
import FleetPlan
import Gossip
import Logging
import Prefetch
import PullThrough
import SiteClients
import Support
import Workloads

/// Installs the rollouts that other nodes have signed, and keeps checking that they are still complete.
actor SiteAgent {
    nonisolated let progress = Watched(SiteProgress())
    /// Why the last attempt of each rollout has failed.
    nonisolated let failureKinds = Watched<[String: FailureKind]>([:])
    private let node: NodeID
    private let library: RolloutLibrary
    private let records: SiteRecords
    private let environment: Watched<FleetEnvironment>
    private let logger: Logger
    /// Counts the events after which a failed attempt is worth repeating at once.
    private nonisolated let wakeUps = Watched(0)
    /// The result of each worker's last attempt.
    private nonisolated let outcomes = Watched<[String: RolloutProgress]>([:])
    private var workers: [String: (serial: UInt64, task: Task<Void, Never>)] = [:]
    private let lock = AsyncMutex()

    init(
        _ library: RolloutLibrary, _ records: SiteRecords, _ environment: Watched<FleetEnvironment>,
        logger: Logger
    ) {
        node = environment.value.node.key.id
        self.library = library
        self.records = records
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

    /// The revision that was active at the end of the last attempt.
    nonisolated func settledRevision(of name: String) -> Int? { outcomes.value[name]?.activeRevision }

    nonisolated func wake() { wakeUps.update { $0 += 1 } }

    /// Takes note of the rollouts that a reply offers. Those of the first reply are older than this machine, unless it
    /// has lists from an earlier release.
    nonisolated func noteOffers(_ names: Set<String>) async {
        do { try await records.setInitialRollouts(library.lists.value.isEmpty ? names : []) } catch {
            logger.error("failed to save the rollouts of the first report: \(error)")
        }
    }

    func run() async {
        for (name, installed) in records.records.value {
            await environment.value.watchPulls(of: name, installed, isNew: false)
        }
        async let _: Void = followClients()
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
                    try await restart(name) { try await self.attempt(signed.rollout) { $0.release() } }
                } catch {
                    logger.error("failed to release the installed revision of \(name): \(error)")
                }
                progress.update { $0.remove(name) }
            }
            _ = try? await library.lists.wait { $0 != lists }
        }
        for worker in workers.values { worker.task.cancel() }
        for worker in workers.values { await worker.task.value }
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

    /// Starts a new attempt to install a rollout, and returns its result, or nil if it continues beyond the timeout.
    nonisolated func install(_ name: String, within timeout: Duration) async throws -> RolloutProgress? {
        await restart(name) { self.outcomes.update { $0[name] = nil } }
        return try await outcomes.wait(within: timeout, clock: environment.value.clock.monotonic) {
            $0[name] != nil
        }[name]
    }

    /// Returns to the last revision that was complete on this node, until one with other content is signed.
    /// Repeating the call changes nothing.
    /// - Parameter revision: the revision to return to. It may be a withdrawn one. The newest one ends the rollback.
    func rollBack(_ name: String, to revision: Int?, neighbors: [NeighborState.Entry]) async throws
        -> LocalRollback
    {
        let time = environment.value.clock.agreedSeconds
        let change = try await restart(name) { [records, library] in
            guard let before = records.records.value[name], let newest = library.lists.value[name]?.rollout
            else {
                throw CommandFailure(.usage, "no revision of \(name) has been complete on this node")
            }
            var record = before
            try record.rollBackSite(from: newest, to: revision, at: time, neighbors: neighbors)
            try await records.set(record, for: name)
            let undo =
                "to undo the rollback, run: edgenode rollout rollback \(name) --revision \(newest.revision)"
            return (record.active.revision, record != before, record.rejected == newest.content ? [undo] : [])
        }
        // The tags are switched before this returns.
        if let newest = library.lists.value[name]?.rollout {
            try await restart(name) { try await self.attempt(newest) { $0.restoreActive() } }
        }
        return change
    }

    /// Follows the rollbacks of the site's other nodes.
    /// - Returns: the `id` of a revision that has to be added to `fetched` first, or nil.
    func agree(on name: String, with neighbors: [NeighborState.Entry], fetched: [Rollout]) async throws
        -> UInt64?
    {
        let decide: @Sendable () -> SiteAgreement.Step = { [library, records, environment] in
            guard let list = library.lists.value[name]?.rollout else { return .keep }
            return SiteAgreement(
                list, installed: records.records.value[name], site: environment.value.site,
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
        try await restart(rollout.name) { try await self.attempt(rollout) { $0.release() } }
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
        workers[name] = (signed.rollout.serial, Task { await work(on: signed.rollout) })
    }

    /// Tries to install a rollout, with as many of the clients' platforms as possible.
    /// - Parameter limit: can limit the attempt.
    private nonisolated func install(
        _ rollout: Rollout, _ fallback: inout PlatformFallback, _ limit: (inout SitePlan) -> Void = { _ in }
    ) async throws(CancellationError) -> PlatformFallback.Result {
        let current = environment.value
        let active = records.records.value[rollout.name]?.active.content
        let added = current.addedPlatforms(for: rollout.content, of: rollout.name)
        return try await fallback.run(
            configured: current.prefetcher.platforms, added: added, isActive: active == rollout.content
        ) { (platforms, isQuiet) async throws(CancellationError) -> PlatformFallback.Result in
            var narrowed = current
            narrowed.prefetcher.platforms = platforms
            var installer = RolloutInstaller(
                rollout: rollout, environment: narrowed, library: library, records: records
            ) {
                guard !isQuiet else { return }
                let detailed = self.addingFigures(to: $0, of: rollout)
                self.progress.update { $0.record(detailed, of: rollout) }
            }
            let result = try await installer.run(limit)
            return PlatformFallback.Result(
                progress: result, failureKind: installer.failureKind, hasNewLimits: installer.hasNewLimits)
        }
    }

    /// Runs a limited attempt for a command.
    private nonisolated func attempt(_ rollout: Rollout, _ limit: (inout SitePlan) -> Void) async throws {
        var fallback = PlatformFallback(attemptLimit: 1)
        let result = try await install(rollout, &fallback, limit).progress
        if result.state == .failed { throw ContentFailure(.unavailable, result.detail ?? result.label) }
    }

    private nonisolated func work(on rollout: Rollout) async {
        progress.update { $0.resetBackoff(of: rollout.name) }
        var last: RolloutProgress?
        var fallback = PlatformFallback()
        while !Task.isCancelled {
            guard (try? await waitForSettings()) != nil else { return }
            let current = environment.value
            var seen = wakeUps.value
            guard let outcome = try? await install(rollout, &fallback) else { return }
            if outcome.hasNewLimits { continue }
            let result = outcome.progress
            current.node.clients.setOmittedPlatforms(fallback.omitted, of: rollout.name)
            if records.setIncomingLimits(nil, for: rollout.name) {
                // Lifting the limit wakes the workers, which must not cut the pause after a failure short.
                try? await waitForSettings()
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
            if (result.state, result.detail) != (last?.state, last?.detail), result.state != .untargeted {
                logger.log(
                    level: result.state == .failed ? .warning : .notice,
                    "rollout \(rollout.name), revision \(rollout.revision): \(result.label)",
                    metadata: result.detail.map { ["reason": "\($0)"] })
            }
            last = result
            _ = try? await wakeUps.wait(within: pause, clock: current.clock.monotonic) { [seen] in $0 != seen
            }
        }
    }

    /// New settings may limit the bandwidth, choose the platforms or restart the node, so an attempt waits until they
    /// apply or have failed.
    private nonisolated func waitForSettings() async throws {
        let clock = environment.value.clock.monotonic
        let link = environment.value.node.linkChannel
        _ = try await link.status.wait(within: .seconds(300), clock: clock) { status in
            guard let report = status.settings, let offered = environment.value.offeredSettings else {
                return true
            }
            return report.digest == offered && report.state != .onTrial
        }
        _ = try await records.appliedSettings.wait(within: .seconds(10), clock: clock) {
            $0 == records.settings
        }
    }

    private nonisolated func addingFigures(to progress: RolloutProgress, of rollout: Rollout)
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
