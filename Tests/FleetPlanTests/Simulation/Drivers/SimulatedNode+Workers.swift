import FleetModel
import FleetPlan

/// One of the tasks that a node runs for each rollout.
struct SimulatedWorker {
    enum Job { case install, keepActive, keepRollbackTarget }

    let job: Job
    let rollout: String
    var plan: (any RolloutPlan)?
    /// The list that it installs, or the revision that it keeps.
    var revision: Rollout?
    var outcome = SitePlan.Outcome.done
    var measuredSpace = 0
    var hasSwitchedTags = false
    /// Whether something has happened during the attempt that calls for another.
    var isWoken = false
    /// When the worker continues.
    var due: Int64 = 0
}

/// Runs the attempts of `SitePlan` and the passes of `UpkeepPlan`. The workers take turns at random, and the power can fail
/// after any step.
extension SimulatedNode {
    private static let turnLimit = 1000

    func isSettled(_ name: String) -> Bool { memory.settled[name] == disk.installed[name]?.active.revision }

    /// Whether every worker has ended its attempt, and none has failed.
    var isIdle: Bool {
        memory.workers.allSatisfy { worker in
            guard worker.plan == nil, worker.due > world.now else { return false }
            return worker.job == .keepActive
                ? isSettled(worker.rollout) : memory.outcomes[worker.rollout]?.state != .failed
        }
    }

    /// Cancels the current attempt, as a new list or a command does.
    mutating func restart(_ job: SimulatedWorker.Job, of name: String) {
        memory.workers.removeAll { $0.job == job && $0.rollout == name }
        memory.workers.append(SimulatedWorker(job: job, rollout: name))
        if job == .install { memory.outcomes[name] = nil }
    }

    mutating func restartKeeper(of name: String) {
        memory.workers.removeAll { $0.job != .install && $0.rollout == name }
        memory.settled[name] = nil
        memory.progress.endUpkeep(of: name)
        if disk.installed[name]?.isTargeted == true { restart(.keepActive, of: name) }
    }

    mutating func wakeWorkers() {
        for index in memory.workers.indices where memory.workers[index].due != .max {
            if memory.workers[index].plan == nil {
                memory.workers[index].due = 0
            } else {
                memory.workers[index].isWoken = true
            }
        }
    }

    /// Works until every attempt has ended, or is in the middle of a download.
    mutating func work() {
        for _ in 0..<Self.turnLimit {
            guard let worker = world.pick(memory.workers.filter(mayContinue)) else { return }
            var steps = 1 + world.below(12)
            while steps > 0, step(worker.job, of: worker.rollout) {
                guard !world.fault(oneIn: 400) else { return cutPower() }
                steps -= 1
            }
        }
        world.expect(.convergence, false, "the attempts of \(name) do not end")
    }

    private func mayContinue(_ worker: SimulatedWorker) -> Bool {
        let awaitsMerge =
            worker.job == .install && worker.plan == nil && memory.unmerged.contains(worker.rollout)
        return worker.due <= world.now && (!awaitsMerge || world.bug == .installsBeforeMerge)
    }

    private func position(of job: SimulatedWorker.Job, _ name: String) -> Int? {
        memory.workers.firstIndex { $0.job == job && $0.rollout == name }
    }

    /// Returns whether the worker can continue.
    private mutating func step(_ job: SimulatedWorker.Job, of name: String) -> Bool {
        guard let index = position(of: job, name) else { return false }
        var worker = memory.workers[index]
        if worker.plan == nil { start(&worker) }
        guard var plan = worker.plan, let revision = worker.revision else {
            memory.workers.remove(at: index)
            return false
        }
        var view = view
        if job == .install {
            view.runs = runs(of: name)
            view.leadingRevision = memory.leading[name]
        }
        if let bug = world.bug { view = bug.distort(view) }
        let step = plan.next(after: worker.outcome, view)
        if case .finish(let result) = step {
            memory.workers[index] = SimulatedWorker(job: job, rollout: name)
            let pause = finish(result, of: revision, worker)
            if !worker.isWoken { pauseWorker(job, of: name, for: pause) }
            return false
        }
        worker.plan = plan
        memory.workers[index] = worker
        worker.outcome = perform(world.bug?.distort(step) ?? step, &worker)
        store.evict()
        checkAfterStep()
        // The step may have woken this worker, or restarted it.
        guard let index = position(of: job, name), memory.workers[index].plan != nil else { return false }
        worker.isWoken = memory.workers[index].isWoken
        memory.workers[index] = worker
        return worker.due <= world.now
    }

    private mutating func pauseWorker(_ job: SimulatedWorker.Job, of name: String, for pause: Duration?) {
        guard let index = position(of: job, name) else { return }
        memory.workers[index].due = pause.map { world.now + $0.components.seconds } ?? .max
    }

    private func start(_ worker: inout SimulatedWorker) {
        let name = worker.rollout
        guard let list = disk.lists[name] else { return }
        switch worker.job {
        case .install:
            worker.revision = list
            worker.plan = SitePlan(list, isInitial: disk.initial?.contains(name) == true, view)
        case .keepActive:
            worker.revision = disk.installed[name]?.active
            worker.plan = worker.revision.map { UpkeepPlan(active: $0, list: list) }
        case .keepRollbackTarget:
            worker.revision = recordWithRuns(of: name)?.rollbackTarget(in: list)
            worker.plan = worker.revision.map { UpkeepPlan(rollbackTarget: $0, list: list) }
        }
    }

    /// Returns the delay before the next attempt, or nil if none is needed.
    private mutating func finish(_ result: RolloutProgress, of revision: Rollout, _ worker: SimulatedWorker)
        -> Duration?
    {
        let name = revision.name
        let interval = SimulatedWorld.interval
        var detailed = result
        detailed.activeRevision = disk.installed[name]?.active.revision
        if result.state != .complete {
            world.log("\(self.name): \(worker.job) \(name): \(result.label) \(result.detail ?? "")")
        }
        switch worker.job {
        case .install:
            checkResult(result, of: revision)
            if result.state != .failed, history.targeted.contains(name) { history.lapsed.remove(name) }
            memory.outcomes[name] = detailed
            let pause = memory.progress.finish(detailed, of: revision, interval: interval)
            // The new settings wake the workers.
            return result == SitePlan.waitingForSettings ? .zero : pause
        case .keepActive:
            if worker.hasSwitchedTags { memory.settled[name] = revision.revision }
            // The target of a rollback needs no pass while all that is held is stored.
            if result.state == .complete, !store.layers.contains(store.held),
                position(of: .keepRollbackTarget, name) == nil
            {
                restart(.keepRollbackTarget, of: name)
            }
            let hasFailed = memory.progress.result(ofKeeping: revision)?.state == .failed
            if world.bug == .keepsFirstFailure, hasFailed { return interval }
            return memory.progress.keep(detailed, of: revision, interval: interval)
        case .keepRollbackTarget: return interval * 4
        }
    }
}
