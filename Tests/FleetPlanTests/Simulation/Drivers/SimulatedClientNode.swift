import Bandwidth
import FleetModel
import FleetPlan
import Gossip

/// A till with runners. It follows whichever of the site's nodes answers.
struct SimulatedClientNode {
    let id: NodeID
    let name: String
    let context: SimulatedContext
    var isOn = true
    var runners: [String: SimulatedRunner]
    private(set) var rollouts = ClientRollouts()
    /// The node that has the last report.
    private(set) var voucher: NodeID?
    /// The tags of the revisions that the last node has offered.
    private(set) var offeredTags: Set<Build.Tag> = []
    private var reported: ClientNodeState

    init(number: Int, name: String, runners: [String], _ context: SimulatedContext) {
        id = nodeID(number)
        self.name = name
        self.context = context
        self.runners = Dictionary(uniqueKeysWithValues: runners.map { ($0, SimulatedRunner()) })
        reported = ClientNodeState(key: id, name: name, presence: .on)
    }

    /// What the voucher tells the head office.
    var state: ClientNodeState {
        var state = reported
        state.presence = isOn ? .on : .off
        return state
    }

    mutating func cutPower() {
        rollouts = ClientRollouts(decisions: rollouts.decisions, initial: rollouts.initial)
        runners = runners.mapValues { $0.afterPowerCut() }
    }

    /// Takes the releases of a node, runs the programs that are due, and reports the results.
    mutating func follow(_ node: inout SimulatedNode) {
        takeReleases(of: node)
        checkPulls(through: node)
        let time = node.weekTime
        for (name, var runner) in runners.sorted(by: { $0.key < $1.key }) {
            let hasEnded = runner.work(on: rollouts.runTarget(of: name), mayStart: true, at: time, context) {
                node.checkStart(of: name, with: $0, after: $1, on: self.name)
            }
            if hasEnded { context.world.note(.runOnClientNode, self.name) }
            runners[name] = runner
        }
        report(at: time)
        voucher = node.id
        node.memory.clientNodes[id] = reported
    }

    /// Returns the build that a pull gets.
    /// - Parameter node: nil if none of the site's nodes answers.
    func pull(_ tag: Build.Tag, through node: SimulatedNode?) -> Build {
        let answer = node?.store.tags[tag] ?? context.registry[tag]
        let decided = SharedTags(following: rollouts.decisions) { "\(Build($0).tag)" }.winner(of: "\(tag)")
        guard let decided, context.world.bug != .pullsIgnoreRecords else { return answer }
        if Build(decided.image) != answer {
            context.world.note(node == nil ? .directPull : .pullPastNode, "\(name): \(tag)")
        }
        return Build(decided.image)
    }

    private mutating func takeReleases(of node: SimulatedNode) {
        var releases: [String: SiteRelease] = [:]
        var offered: [String: BuildSet] = [:]
        for (name, list) in node.disk.lists {
            let offer = node.offer(of: list)
            let isKnown = runners[name] != nil || rollouts.activeRevision(of: name) != nil
            if offer.isTargeted || isKnown { releases[name] = offer.release }
            offered[name] = offer.active?.content.builds
        }
        for name in rollouts.decisions.keys
        where node.disk.lists[name] == nil && node.memory.isConnected == true {
            releases[name] = SiteRelease(obstacle: SiteRelease.untargetedObstacle)
            releases[name]?.untargeted = SiteRelease.anySerial
        }
        // The version only saves downloads, so each reply has a new one.
        let version = reported.sequence
        for name in rollouts.takeOffers(releases.mapValues { _ in version }).keys {
            if let release = releases[name] { rollouts.record(release, version: version, of: name) }
        }
        // The node may have yet to hear that a rollout was removed.
        let existing = offered.filter { rollouts.decisions[$0.key].map { $0.active != nil } ?? true }
        offeredTags = Set(existing.values.flatMap(\.elements).map(\.tag))
    }

    private mutating func report(at time: WeekTime?) {
        let entries = rollouts.entries(runners: Set(runners.keys))
        reported.sequence += 1
        for (name, runner) in runners {
            let status = runner.record.status(of: rollouts.runTarget(of: name), at: time)
            let entry = entries[name]
            var state = ClientNodeState.Runner(
                status, id: entry?.serial, revision: entry?.progress.activeRevision)
            state.lastSucceeded = runner.record.lastSuccess
            reported.runners[name] = state
        }
    }
}
