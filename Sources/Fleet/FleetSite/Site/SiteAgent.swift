import FleetModel
import Gossip
import Logging
import Prefetch
import Support

/// Installs the rollouts that other nodes have signed, and keeps checking that they are still complete.
actor SiteAgent {
    nonisolated let entries = Watched<[String: NodeReport.Entry]>([:])
    /// The rollouts whose installation has got past the manifests, or keeps failing.
    nonisolated let started = Watched<Set<String>>([])
    nonisolated let node: NodeID
    private let library: RolloutLibrary
    private let records: SiteRecords
    private let pins: ManagedPins
    private let environment: Watched<FleetEnvironment>
    private let logger: Logger
    /// Counts the events after which a failed attempt is worth repeating at once.
    private nonisolated let wakeUps = Watched(0)
    /// The result of each worker's last attempt.
    private nonisolated let outcomes = Watched<[String: RolloutProgress]>([:])
    private var workers: [String: (serial: UInt64, task: Task<Void, Never>)] = [:]
    private let lock = AsyncMutex()

    init(
        node: NodeID, library: RolloutLibrary, records: SiteRecords, pins: ManagedPins,
        environment: Watched<FleetEnvironment>, logger: Logger
    ) {
        (self.node, self.library, self.records, self.pins) = (node, library, records, pins)
        (self.environment, self.logger) = (environment, logger)
    }

    /// The images of the parents that this node's `[keep]` and active revisions need; nil if they are not known.
    nonisolated var namesInUse: Set<String>? {
        let current = environment.value
        guard var names = current.keptNames(), let registries = current.parentRegistries else { return nil }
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

    nonisolated func wake() { wakeUps.update { $0 += 1 } }

    /// Takes note of the rollouts that a reply offers. Those of the first reply are older than this machine, unless it
    /// has lists from an earlier release.
    nonisolated func noteOffers(_ names: Set<String>) async {
        do { try await records.setInitialRollouts(library.lists.value.isEmpty ? names : []) } catch {
            logger.error("failed to save the rollouts of the first report: \(error)")
        }
    }

    func run() async {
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
                    try await restart(name) { try await self.installer(for: signed.rollout).release() }
                } catch {
                    logger.error("failed to release the installed revision of \(name): \(error)")
                }
                entries.update { $0[name] = nil }
            }
            _ = try? await library.lists.wait { $0 != lists }
        }
        for worker in workers.values { worker.task.cancel() }
        for worker in workers.values { await worker.task.value }
    }

    /// Starts a new attempt to install a rollout, and returns its result, or nil if it continues beyond the timeout.
    nonisolated func install(_ name: String, within timeout: Duration) async throws -> RolloutProgress? {
        await restart(name) { self.outcomes.update { $0[name] = nil } }
        return try await outcomes.wait(within: timeout) { $0[name] != nil }[name]
    }

    /// Returns to the last revision that was complete on this node, until one with other content is signed.
    /// Repeating the call changes nothing.
    /// - Parameter revision: the revision to return to. It may be a withdrawn one. The newest one ends the rollback.
    func rollBack(_ name: String, to revision: Int?) async throws -> RolloutChange {
        let change = try await restart(name) { [records, library] in
            guard let before = records.records.value[name], let newest = library.lists.value[name]?.rollout
            else {
                throw CommandFailure(.usage, "no revision of \(name) has been complete on this node")
            }
            var record = before
            try record.rollBack(from: newest, to: revision)
            try await records.set(record, for: name)
            let undo =
                "to undo the rollback, run: edgenode rollout rollback \(name) --revision \(newest.revision)"
            return RolloutChange(
                name: name, revision: record.active.revision, changed: record != before, local: true,
                notes: record.rejected == newest.content ? [undo] : [])
        }
        // The tags are switched before this returns.
        if let newest = library.lists.value[name]?.rollout {
            try await restart(name) { try await self.installer(for: newest).restoreActive() }
        }
        return change
    }

    /// Releases what this node keeps of a rollout that no longer targets it.
    func release(_ rollout: Rollout) async throws {
        guard !rollout.targets(environment.value.site) else {
            throw CommandFailure(.usage, "\(rollout.name) targets this site; remove it at the head office")
        }
        try await restart(rollout.name) { try await self.installer(for: rollout).release() }
    }

    /// Runs `change` while no worker for the rollout is running.
    private func restart<Result: Sendable>(_ name: String, _ change: @Sendable () async throws -> Result)
        async rethrows
        -> Result
    {
        try await lock.locked { @Sendable in
            await self.stop(name)
            do {
                let result = try await change()
                await self.start(name)
                return result
            } catch {
                await self.start(name)
                throw error
            }
        }
    }

    private func stop(_ name: String) async {
        let task = workers.removeValue(forKey: name)?.task
        task?.cancel()
        await task?.value
    }

    private func start(_ name: String) {
        guard let signed = library.lists.value[name], signed.signer != node else { return }
        workers[name] = (signed.rollout.serial, Task { await work(on: signed.rollout) })
    }

    private nonisolated func installer(for rollout: Rollout) -> RolloutInstaller {
        RolloutInstaller(
            rollout: rollout, node: node, environment: environment.value, library: library, records: records,
            pins: pins
        ) {
            self.publish($0, of: rollout)
        }
    }

    private nonisolated func work(on rollout: Rollout) async {
        var (failures, last) = (0, RolloutProgress?.none)
        while !Task.isCancelled {
            let (interval, seen) = (environment.value.interval, wakeUps.value)
            let progress: RolloutProgress
            do {
                progress = try await installer(for: rollout).run()
                failures = 0
            } catch {
                if Task.isCancelled { return }
                progress = RolloutProgress(.failed, "\(error)")
                failures += 1
                if failures == 3 { started.update { _ = $0.insert(rollout.name) } }
            }
            publish(progress, of: rollout)
            if progress != RolloutInstaller.waitingForSettings {
                outcomes.update { $0[rollout.name] = progress }
            }
            if rollout.removed, failures == 0 { return }
            if (progress.state, progress.detail) != (last?.state, last?.detail), progress.state != .untargeted
            {
                logger.log(
                    level: progress.state == .failed ? .warning : .notice,
                    "rollout \(rollout.name), revision \(rollout.revision): \(progress.label)",
                    metadata: progress.detail.map { ["reason": "\($0)"] })
            }
            last = progress
            let firstRetry = min(interval, .seconds(2))
            let pause =
                switch progress.state {
                case .failed:
                    Backoff(initial: firstRetry, maximum: firstRetry * 128).delay(doublings: failures - 1)
                case .waiting where progress.totalBytes == nil && rollout.promoted: min(interval, .seconds(3))
                case .waiting: interval
                default: interval * 4
                }
            _ = try? await wakeUps.wait(within: pause) { $0 != seen }
        }
    }

    private nonisolated func publish(_ progress: RolloutProgress, of rollout: Rollout) {
        if progress.state != .failed { started.update { _ = $0.insert(rollout.name) } }
        var progress = progress
        progress.activeRevision = records.records.value[rollout.name]?.active.revision
        let transfer = records.transfers.entry(for: rollout)
        (progress.wanBytes, progress.plainBytes) = (transfer?.wanBytes, transfer?.plainBytes)
        progress.wholeLayers = transfer?.groupedWholeLayers
        let entry =
            rollout.removed && progress.state != .failed
            ? nil : NodeReport.Entry(serial: rollout.serial, progress)
        if entries.value[rollout.name] != entry { entries.update { $0[rollout.name] = entry } }
    }
}
