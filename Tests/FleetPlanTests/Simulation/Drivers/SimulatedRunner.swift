import Bandwidth
import FleetModel
import FleetPlan

/// The runner of one rollout on one machine, with its program.
struct SimulatedRunner {
    private(set) var record = RunRecord()
    var history = RunHistory()
    /// The `id` of the revision for which the program is running.
    private var running: UInt64?
    /// How often the program has been interrupted since its last start for other builds, or its last result.
    private var interruptions = 0

    func afterPowerCut() -> SimulatedRunner {
        var restarted = self
        restarted.running = nil
        return restarted
    }

    /// Starts the program if it is due, and usually sees it end.
    /// - Parameters:
    ///   - mayStart: false while the node has not checked the active revision.
    ///   - willStart: checks that the program may start.
    /// - Returns: whether a run has ended.
    mutating func work(
        on target: RunTarget?, mayStart: Bool, at time: WeekTime?, _ context: SimulatedContext,
        willStart: (BuildSet, RunHistory) -> Void
    ) -> Bool {
        let world = context.world
        if running == nil {
            let hasGivenUp = noteIdle(target, world)
            if hasGivenUp { return true }
            guard mayStart, let target, start(target, at: time, world) else { return false }
            let builds = BuildSet(target.revision.images)
            willStart(builds, history)
            if history.last?.builds != builds { interruptions = 0 }
            history.start(with: builds)
            running = target.revision.id
        }
        guard let id = running, let builds = history.last?.builds else { return false }
        defer { if !history.hasSucceeded(with: builds) { context.site.suspects.insert(builds) } }
        // Programs can take hours, and can restart the machine.
        if world.fault(oneIn: 12) { return false }
        running = nil
        if world.fault(oneIn: 12) { return false }
        record.finish(runProgram(with: builds, context), of: id, target)
        return true
    }

    /// Returns whether the program has been interrupted too often, and now counts as failed.
    private mutating func noteIdle(_ target: RunTarget?, _ world: SimulatedWorld) -> Bool {
        record.noteIdleRunner(target)
        guard history.last?.result == .running else { return false }
        world.note(.runInterrupted)
        interruptions += 1
        let hasFailed = interruptions == RunRecord.startLimit
        history.end(hasFailed ? .failed : .interrupted)
        if hasFailed { interruptions = 0 }
        return hasFailed
    }

    private mutating func start(_ target: RunTarget, at time: WeekTime?, _ world: SimulatedWorld) -> Bool {
        switch world.bug {
        case .runsForEachRevision where record.lastSuccess ?? .max < target.revision.number:
            record.discardResult()
        case .runsOutsideWindow: return record.start(target, at: WeekTime(day: 0, minute: 0))
        default: break
        }
        return record.start(target, at: time)
    }

    private mutating func runProgram(with builds: BuildSet, _ context: SimulatedContext) -> RunStatus {
        let world = context.world
        if world.fault(oneIn: 12) {
            world.note(.runPostponed)
            history.end(.postponed)
            return RunStatus(.pending, exitStatus: RunStatus.postponement)
        }
        interruptions = 0
        if !(builds & context.registry.broken).isEmpty || world.fault(oneIn: 16) {
            world.note(.runFailed, "\(builds)")
            history.end(.failed)
            return RunStatus(.failed, exitStatus: 1)
        }
        world.note(.runSucceeded, "\(builds)")
        history.end(.succeeded)
        return RunStatus(.succeeded)
    }
}
