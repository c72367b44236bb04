import FleetModel
import FleetPlan

/// The store of the head office, which performs the steps of `StockPlan`.
struct SimulatedStock {
    let world: SimulatedWorld
    let registry: SimulatedRegistry
    /// By platform.
    var stored: [String: BuildSet] = [:]
    /// By the rollout's name. A restart loses them.
    var plans: [String: StockPlan] = [:]

    subscript(platform: String) -> BuildSet { stored[platform] ?? BuildSet() }

    mutating func work(on disk: SimulatedHeadOffice.Disk, platforms: FleetPlatforms) {
        let held = disk.records.values.flatMap(\.history).reduce(BuildSet()) { $0 + $1.content.builds }
        for (name, list) in disk.lists.sorted(by: { $0.key < $1.key }) {
            var plan = plans.removeValue(forKey: name) ?? StockPlan()
            guard !list.removed else { continue }
            plan.update(list, record: disk.records[name], platforms: platforms.platforms(of: list))
            work(on: &plan)
            plans[name] = plan
        }
        stored = stored.mapValues { $0 & held }
    }

    private mutating func work(on plan: inout StockPlan) {
        for _ in 0..<20 {
            switch plan.next(at: world.instant) {
            case .stock(let attempt):
                plan.finish(attempt, perform(attempt), interval: SimulatedWorld.interval, at: world.instant)
            case .computeDeltas(let revision, _, _): plan.finishDeltas(of: revision)
            case .wait: return
            }
        }
        world.expect(.headOfficeStock, false, "the attempts of the head office do not end")
    }

    private mutating func perform(_ attempt: StockPlan.Attempt) -> StockPlan.Result {
        var result = StockPlan.Result()
        result.hadOutage = !registry.isUp || world.fault(oneIn: 12)
        var missing = BuildSet()
        for platform in attempt.platforms {
            let wanted = attempt.revision.content.builds - self[platform]
            var fetched = result.hadOutage ? BuildSet() : wanted & registry.available
            if world.bug == .stocksOnePlatform, platform != attempt.platforms.first { fetched = BuildSet() }
            if !fetched.isEmpty { world.note(.stocked, "\(fetched) for \(platform)") }
            stored[platform] = self[platform] + fetched
            missing += wanted - fetched
        }
        if world.bug != .hidesMissingContent {
            result.missing = missing.elements.map { RolloutStock.Item("\($0)", reason: "it is unavailable") }
        }
        return result
    }

    /// The names of the builds that `rollout status` shows as missing.
    func shownAsMissing(of list: Rollout) -> [String] {
        let revisions = plans[list.name]?.stock(of: list).revisions ?? []
        return revisions.flatMap { $0.missing ?? [] }.map(\.name)
    }
}
