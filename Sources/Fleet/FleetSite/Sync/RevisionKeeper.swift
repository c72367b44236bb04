import FleetModel
import FleetPlan
import FleetProblems
import Logging
import OCI
import Prefetch
import Problems
import PullThrough
import SiteClients
import Support

/// Runs the passes of `UpkeepPlan` for one active revision, and for the release to which a rollback would return.
struct RevisionKeeper: Sendable {
    /// After a failure, in report intervals. Its source may have deleted the release, and asking costs traffic.
    private static let rollbackTargetRetry = 120

    let active: Rollout
    let agent: SiteAgent
    /// The platforms with which the active revision is complete; nil while it is not.
    private let completePlatforms = Watched<[Platform]?>(nil)

    init(_ active: Rollout, agent: SiteAgent) {
        self.active = active
        self.agent = agent
    }

    private var name: String { active.name }
    private var records: SiteRecords { agent.records }
    private var list: Rollout? { agent.library.lists.value[name]?.rollout }

    /// Runs until the task is cancelled.
    func run() async {
        async let rollbackTarget: Void = keepRollbackTarget()
        try? await keepActive()
        await rollbackTarget
    }

    // MARK: the active revision

    private func keepActive() async throws {
        var omitted: [String: String] = [:]
        let source = ProblemSource.site("clients of \(name)")
        defer { records.logger.problems.set(nil, for: source) }
        while true {
            try await agent.waitForSettingsOfRollouts()
            let seen = agent.wakeUps.value
            let environment = agent.environment.value
            let pause = try await pass(environment, omitted: &omitted)
            records.logger.problems.set(lockout(environment), for: source)
            try await agent.wakeUps.wait(within: pause, clock: environment.clock.monotonic) { $0 != seen }
            try Task.checkCancellation()
        }
    }

    /// Any device can become a known client, so this is a problem of the site, but leaves the revision complete.
    private func lockout(_ environment: FleetEnvironment) -> Problem? {
        guard agent.progress.value.result(ofKeeping: active)?.state == .complete,
            let clients = environment.node.clients.lockedOutClients(of: name)
        else { return nil }
        let reason =
            "the access rules refuse this node's own network and all of its known clients (\(clients)); "
            + "narrow the network of the [[access.rule]] that matches them"
        return Problem(
            .activeRevisionFaulty, subject: name, ["revision": "\(active.revision)", "reason": reason])
    }

    /// Any device can add a platform, so one that is missing is a problem of the site, but leaves the revision complete
    /// (Sources/Node/clients.md).
    /// - Parameter omitted: why each platform of the clients is missing.
    /// - Returns: the delay before the next pass.
    private func pass(_ environment: FleetEnvironment, omitted: inout [String: String]) async throws
        -> Duration
    {
        let configured = environment.prefetcher.platforms
        let added = environment.addedPlatforms(for: active.content, of: name)
        var lacking = await lacking(added, environment)
        var platforms = configured + added.filter { !lacking.contains($0) }
        var result = try await keep(platforms, environment, reportsRepair: true)
        if result.progress.state == .failed, result.failureKind == .notFound, !lacking.isEmpty {
            // An image may have none but the clients' platforms.
            platforms += exchange(&lacking, with: [])
            result = try await keep(platforms, environment, reportsRepair: true)
        }
        guard result.progress.state == .complete else { return publish(result, platforms, [:], environment) }

        var reasons: [String: String] = [:]
        for platform in lacking { reasons["\(platform)"] = omitted["\(platform)"] ?? "it is being fetched" }
        for platform in await self.lacking(
            environment.unlistedPlatforms(for: active.content, of: name), environment)
        {
            reasons["\(platform)"] = "fleet.platforms leaves it out"
        }
        omitted = reasons
        let pause = publish(result, platforms, omitted, environment)
        for platform in lacking {
            let wider = try await keep(platforms + [platform], environment, reportsRepair: false)
            omitted["\(platform)"] = wider.obstacle
            if wider.obstacle == nil {
                platforms.append(platform)
                result = wider
            }
            publish(result, platforms, omitted, environment)
        }
        await installer(platforms, environment).repairAttestations(of: active)
        return pause
    }

    /// Returns the platforms for which the site lacks some of the active revision.
    private func lacking(_ platforms: [Platform], _ environment: FleetEnvironment) async -> [Platform] {
        var lacking: [Platform] = []
        for platform in platforms {
            let installer = installer(environment.prefetcher.platforms + [platform], environment)
            if await installer.lacksParts(of: active) { lacking.append(platform) }
        }
        return lacking
    }

    private func keep(_ platforms: [Platform], _ environment: FleetEnvironment, reportsRepair: Bool)
        async throws
        -> RolloutInstaller.Result
    {
        var installer = installer(platforms, environment) { progress in
            guard reportsRepair else { return }
            let detailed = agent.addingFigures(to: progress, of: active)
            agent.progress.update { $0.recordRepair(detailed, of: active) }
        }
        return try await installer.run(UpkeepPlan(active: active, list: list))
    }

    @discardableResult
    private func publish(
        _ result: RolloutInstaller.Result, _ platforms: [Platform], _ omitted: [String: String],
        _ environment: FleetEnvironment
    ) -> Duration {
        environment.node.clients.setOmittedPlatforms(omitted, of: name)
        if result.hasSwitchedTags { agent.settled.update { $0[name] = active.revision } }
        let last = agent.progress.value.result(ofKeeping: active)
        let detailed = agent.addingFigures(to: result.progress, of: active)
        let pause = agent.progress.update {
            $0.keep(detailed, of: active, interval: environment.settings.interval)
        }
        agent.log(result.progress, of: active, after: last)
        completePlatforms.update { $0 = result.progress.state == .complete ? platforms : nil }
        return pause
    }

    // MARK: the target of a rollback

    /// A node that replaces a lost replica needs this release too, and so does a new platform.
    private func keepRollbackTarget() async {
        let source = ProblemSource.site("rollback target of \(name)")
        defer { records.logger.problems.set(nil, for: source) }
        var failure: (id: UInt64, retry: ContinuousClock.Instant)?
        await PeriodicTask.run(clock: agent.environment.value.clock.monotonic) {
            guard let platforms = try? await completePlatforms.wait(until: { $0 != nil }) else { return nil }
            let environment = agent.environment.value
            let interval = environment.settings.interval
            let list = list ?? active
            guard let target = agent.record(of: name)?.rollbackTarget(in: list) else {
                records.logger.problems.set(nil, for: source)
                return interval * 4
            }
            var installer = installer(platforms, environment)
            if let failure, failure.id == target.id, environment.clock.now < failure.retry,
                await installer.lacksParts(of: target)
            {
                return interval * 4
            }
            let plan = UpkeepPlan(rollbackTarget: target, list: list)
            guard let result = try? await installer.run(plan).progress else { return nil }
            var problem: Problem?
            failure = nil
            if result.state == .failed {
                problem = Problem(
                    .rollbackTargetIncomplete, subject: name,
                    ["revision": "\(target.revision)", "reason": result.detail ?? result.label])
                failure = (target.id, environment.clock.now + interval * Self.rollbackTargetRetry)
            }
            records.logger.problems.set(problem, for: source)
            return interval * 4
        }
    }

    private func installer(
        _ platforms: [Platform], _ environment: FleetEnvironment,
        report: @escaping @Sendable (RolloutProgress) -> Void = { _ in }
    ) -> RolloutInstaller {
        RolloutInstaller(name, platforms: platforms, environment, agent, report: report)
    }
}

extension RolloutInstaller.Result {
    /// Nil if the revision is complete.
    fileprivate var obstacle: String? {
        let detail = progress.detail ?? ""
        return switch progress.state {
        case .complete: nil
        case .failed: detail
        default: "\(progress.label) \(detail)"
        }
    }
}
