import FleetModel
import FleetPlan

/// The runners of a node, and what it knows about the programs of the whole site.
extension SimulatedNode {
    mutating func updateRunTarget(of name: String) {
        guard runners[name] != nil else { return }
        runTargets[name] = disk.installed[name].map {
            RunTarget(installed: $0, list: disk.lists[name], site: site)
        }
    }

    /// Nil without a runner.
    func runStatus(of name: String) -> RunStatus? {
        runners[name]?.record.status(of: runTargets[name], at: weekTime)
    }

    mutating func runPrograms() {
        for (name, var runner) in runners.sorted(by: { $0.key < $1.key }) {
            let hasEnded = runner.work(on: runTargets[name], mayStart: isSettled(name), at: weekTime, context)
            {
                checkStart(of: name, with: $0, after: $1)
            }
            runners[name] = runner
            // A retry that has started supersedes the failure.
            if let last = runner.history.last, hasEnded || last.result == .running {
                history.noteRun(of: name, with: last.builds, last.result)
            }
        }
    }

    /// The results of this node and of the client nodes that have reported to it.
    private func ownRuns(of name: String) -> RunResults {
        var results = RunResults()
        if let last = runners[name]?.record.lastSuccess { results[last] = .succeeded }
        if let status = runStatus(of: name), let number = runTargets[name]?.revision.number {
            results.add(status, of: number)
        }
        if let target = runTargets[name], runners[name]?.record.hasFailed(target) == true {
            results[target.revision.number] = .failed
        }
        for client in memory.clientNodes.values {
            guard let runner = client.runners[name] else { continue }
            if let last = runner.lastSucceeded { results.add([last: .succeeded]) }
            guard let number = runner.revision else { continue }
            results.add(runner.status, of: number)
            let active = disk.installed[name]?.active
            let isRetried = number == active?.revision && runner.id ?? 0 > active?.id ?? .max
            if isRetried, runner.status.state == .pending { results.add([number: .running]) }
        }
        return results
    }

    func runs(of name: String) -> RunResults {
        guard world.bug != .takesFailedRunsForGood else { return [:] }
        var results = ownRuns(of: name)
        for others in memory.runsOfNeighbors.values { results.add(others[name] ?? [:]) }
        return results
    }

    /// What the site's other nodes learn.
    func sharedRuns(of name: String) -> RunResults {
        guard let record = disk.installed[name] else { return [:] }
        var results = ownRuns(of: name)
        results.add(record.finalRuns)
        let held = record.revisions.map(\.revision)
        return results.filter { held.contains($0.key) }
    }

    /// The saved record with the results so far, which decide the target of a rollback.
    func recordWithRuns(of name: String) -> InstalledRollout? {
        var record = disk.installed[name]
        record?.noteRuns(runs(of: name))
        return record
    }
}
