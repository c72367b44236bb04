import FleetModel

/// A program runs once for each change of content, and only inside its window. A failed run can be retried.
extension SimulatedNode {
    /// - Parameter machine: the client node that starts the program, if this node does not.
    func checkStart(of name: String, with builds: BuildSet, after runs: RunHistory, on machine: String? = nil)
    {
        let program = "the program of \(name) on \(machine ?? self.name)"
        world.log("\(program) starts with \(builds)")
        guard let active = history.active[name], active.builds == builds else {
            return world.expect(
                .runs, false, "\(program) starts with \(builds), which the node does not serve")
        }
        // A node can follow a rollback before it holds the target's tags, and then resolves them from its record alone.
        let hasFollowedRollback = history.activations[name]?.contains {
            $0.cause != .headOffice && $0.builds == builds
        }
        world.expect(
            .runs, hasTags(of: active) || hasFollowedRollback == true,
            "\(program) starts before the tags point to \(builds)")
        world.expect(.reachableState, history.targeted.contains(name), "\(program) starts, but is untargeted")
        world.expect(.runs, !runs.hasSucceeded(with: builds), "\(program) runs again with \(builds)")
        if runs.hasFailed(with: builds) {
            world.note(.runRetried)
            world.expect(
                .runs, runs.retries < context.releases.retries[name] ?? 0, "\(program) is retried unasked")
        }
        // Nothing runs on a new machine yet, and an operator's decision at the site takes effect at once.
        guard runs.hasHadResult, !context.site.hasChosen(active.revision) else { return }
        world.expect(.runs, mayBeOpen(windowOf: active.revision), "\(program) starts outside the window")
    }
}

extension SimulatedSite {
    /// Call it when the fleet has settled.
    func checkProgramsHaveRun(_ lists: [Rollout]) {
        let machines = nodes.map { ($0.name, $0.runners) } + clientNodes.map { ($0.name, $0.runners) }
        for list in lists where list.targets(profile.site) && hasRevisionToInstall(list) {
            guard let builds = nodes[0].history.active[list.name]?.builds else { continue }
            // Its client nodes may keep a rollback that the site has lost.
            let mayDiffer = context.site.rollbacks[list.name]?.isBinding == false
            for (machine, runners) in machines.prefix(mayDiffer ? nodes.count : machines.count) {
                guard let runs = runners[list.name]?.history else { continue }
                let program = "the program of \(list.name) on \(machine)"
                let hasResult = runs.hasSucceeded(with: builds) || runs.hasFailed(with: builds)
                world.expect(.runs, hasResult, "\(program) has not run with \(builds)")
                world.expect(.runs, !runs.isRetryOwed, "\(program) is not retried")
            }
        }
    }
}
