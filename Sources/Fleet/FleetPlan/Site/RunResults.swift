import FleetModel

/// How the programs of a rollout's revisions have fared at a site, by the revision's number. `running` stands for every
/// run that has started and has no result, and a revision that has not been started is absent.
package typealias RunResults = [Int: RunStatus.State]

extension RunResults {
    /// Adds the status of one machine. A failure outweighs an unfinished run, which outweighs a success.
    package mutating func add(_ status: RunStatus, of number: Int) {
        add(status.isPostponed ? .running : status.state, of: number)
    }

    package mutating func add(_ other: RunResults) {
        for (number, state) in other { add(state, of: number) }
    }

    private mutating func add(_ state: RunStatus.State, of number: Int) {
        guard state != .pending else { return }
        let states = [state, self[number]]
        self[number] = [.failed, .running, .succeeded].first(where: states.contains)
    }
}
