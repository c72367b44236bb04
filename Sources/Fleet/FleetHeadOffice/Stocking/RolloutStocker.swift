import DeltaTransfer
import FleetModel
import FleetPlan
import FleetSite
import Logging
import OCI
import Prefetch
import Problems
import Support

/// Performs the steps of a `StockPlan` for each of this node's own rollouts.
final class RolloutStocker: Sendable {
    /// The longest time until a new platform or an alarm is noticed.
    private static let reviewInterval = Duration.seconds(5)

    private let publisher: RolloutPublisher
    private let office: Watched<HeadOffice>
    private let logger: Logger
    private let plans = Watched<[String: StockPlan]>([:])
    /// Counts the rechecks, which end the pauses of the workers.
    private let wakeUps = Watched(0)

    init(_ publisher: RolloutPublisher, office: Watched<HeadOffice>, logger: Logger) {
        self.publisher = publisher
        self.office = office
        self.logger = logger
    }

    private var environment: FleetEnvironment { publisher.environment }

    /// Returns nil unless the rollout is this node's own.
    func stock(of name: String) -> RolloutStock? {
        publisher.own(name).map { (plans.value[name] ?? StockPlan()).stock(of: $0) }
    }

    /// Checks a rollout, or with nil all of them, at once.
    func recheck(_ name: String? = nil) {
        plans.update { plans in
            for key in plans.keys where name == nil || key == name { plans[key]?.recheck() }
        }
        wakeUps.update { $0 += 1 }
    }

    /// Returns a note if this node lacks a part of a rollout's newest revision. It downloads no layer.
    func notes(onContentOf name: String) async -> [String] {
        guard let list = publisher.own(name), let platforms = stock(of: name)?.platforms else { return [] }
        let content = RevisionContent(list.content, platforms: platforms, environment, office.value)
        let missing = await content.missingItems().map(\.name)
        guard !missing.isEmpty else { return [] }
        return [
            "the head office lacks parts of \(missing.abbreviatedList(limit: 5)); sites that do not have them wait "
                + "until it has fetched them, see edgenode rollout status \(name)"
        ]
    }

    /// Runs until the task is cancelled.
    /// - Parameter platforms: returns the present platforms of the fleet.
    func run(lists: Watched<[String: SignedRollout]>, platforms: () -> FleetPlatforms) async {
        var workers: [String: Task<Void, Never>] = [:]
        var alarm = logger.problems.latestAlarm
        while !Task.isCancelled {
            let serials = lists.value.mapValues(\.rollout.serial)
            let own = serials.keys.compactMap(publisher.own)
            for name in update(own, own.isEmpty ? FleetPlatforms() : platforms()) {
                // A delta that is being computed outlasts the cancellation, so the new worker does not wait for the old.
                workers.removeValue(forKey: name)?.cancel()
                guard plans.value[name] != nil else { continue }
                workers[name] = Task { await self.work(on: name) }
            }
            // The store raises an alarm when it drops a corrupt part.
            let latest = logger.problems.latestAlarm
            if exchange(&alarm, with: latest) != latest { recheck() }

            let pause = own.isEmpty ? nil : min(Self.reviewInterval, environment.settings.interval)
            _ = try? await lists.wait(within: pause, clock: environment.clock.monotonic) {
                $0.mapValues(\.rollout.serial) != serials
            }
        }
        for worker in workers.values { worker.cancel() }
    }

    /// Returns the names of the rollouts whose work has changed or ended.
    private func update(_ rollouts: [Rollout], _ platforms: FleetPlatforms) -> [String] {
        let records = publisher.records
        let wanted = rollouts.map { (list: $0, platforms: platforms.platforms(of: $0)) }
        return changePlans { plans in
            var changed = plans.keys.filter { name in !rollouts.contains { $0.name == name } }
            for name in changed { plans[name] = nil }
            for (list, platforms) in wanted {
                let record = records[list.name]
                if plans[list.name, default: StockPlan()].update(list, record: record, platforms: platforms) {
                    changed.append(list.name)
                }
            }
            return changed
        }
    }

    /// Sets the problems under the same lock, so that two workers cannot set them in the wrong order.
    private func changePlans<Value: Sendable>(_ change: (inout [String: StockPlan]) -> Value) -> Value {
        plans.update { plans in
            let value = change(&plans)
            logger.problems.set(
                plans.values.compactMap(\.problem).mostSevereFirst, for: .node("rollout content"))
            return value
        }
    }

    private func work(on name: String) async {
        while !Task.isCancelled {
            let seen = wakeUps.value
            let current = environment
            switch plans.value[name]?.next(at: current.clock.now) {
            case .stock(let attempt):
                await perform(attempt, current)
            case .computeDeltas(let revision, let base, let platforms):
                do { try await computeDeltas(of: revision, from: base, platforms, current) } catch {
                    if Task.isCancelled { return }
                    logger.debug("the deltas of rollout \(name) will be computed on request: \(error)")
                }
                plans.update { $0[name]?.finishDeltas(of: revision) }
            case .wait(let pause):
                _ = try? await wakeUps.wait(within: pause, clock: current.clock.monotonic) { $0 != seen }
            case nil:
                return
            }
        }
    }

    private func perform(_ attempt: StockPlan.Attempt, _ environment: FleetEnvironment) async {
        let name = attempt.revision.name
        let content = RevisionContent(
            attempt.revision.content, platforms: attempt.platforms, environment, office.value)
        var download = StockDownload(content, for: attempt) { [plans] progress in
            guard !Task.isCancelled else { return }
            plans.update { $0[name]?.report(progress, of: attempt) }
        }
        let result = await download.run()
        guard !Task.isCancelled else { return }
        let interval = environment.settings.interval
        changePlans { $0[name]?.finish(attempt, result, interval: interval, at: environment.clock.now) }
    }

    /// Computes the deltas that sites with the base will ask for. A site offers only the layers of its own platform.
    private func computeDeltas(
        of revision: Rollout, from base: Rollout, _ platforms: [String], _ environment: FleetEnvironment
    ) async throws {
        guard revision.content.images != base.content.images else { return }
        var prefetcher = environment.prefetcher
        var computed: Set<Digest> = []
        for platform in platforms.compactMap(Platform.init(parsing:)) {
            prefetcher.platforms = [platform]
            let old = try await TransferEstimate.blobs(of: base.content, prefetcher, fetching: false)
            guard !old.isEmpty else { continue }
            let new = try await TransferEstimate.blobs(of: revision.content, prefetcher, fetching: false)
            for (digest, blob) in new where computed.insert(digest).inserted {
                await environment.node.deltas.precompute(
                    blob.descriptor, of: blob.manifest, in: blob.repository, destination: Set(old.keys))
                try Task.checkCancellation()
            }
        }
    }
}
