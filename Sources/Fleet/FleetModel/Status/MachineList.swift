import Gossip
import Problems

/// The machines of one site, or the client nodes of one cluster: the JSON of `GET /api/v1/fleet/machines`.
package struct MachineList: Codable, Sendable, Equatable {
    /// What a machine runs of one rollout.
    package struct Release: Codable, Sendable, Equatable {
        /// The last revision whose program has succeeded on the machine. Nil if there is none, or if it is not known.
        package var revision: Int?
        /// The tags are nil for callers that may not read the names of content, and at a site.
        package var tag: String?
        /// The revision that the machine is to run.
        package var activeRevision: Int?
        package var activeTag: String?
        /// The state of the program for the active revision. Nil on a node without a runner.
        package var run: RunStatus.State?

        /// - Parameter active: the site's active revision, if it is known. The machine may not have heard of it yet.
        init(_ runner: ClientNodeState.Runner, active: Int?) {
            revision = runner.lastSucceeded
            activeRevision = [runner.revision, active].compactMap(\.self).max()
            run = runner.revision == activeRevision ? runner.status.state : .pending
        }

        init(serving active: Int) { activeRevision = active }

        /// For example, `3 (pos:1.4)`, or `2 (pos:1.3), 3 (pos:1.4) is pending`.
        package var label: String {
            let active = Self.label(activeRevision, activeTag)
            let last = Self.label(revision, tag)
            switch (run, active) {
            case (_, nil): return last ?? "none yet"
            case (nil, let active?): return "no runner, serves \(active)"
            case (.succeeded, let active?): return active
            case (.failed, let active?): return "\(active) failed" + (last.map { ", after \($0)" } ?? "")
            case (.pending, let active?): return (last.map { "\($0), " } ?? "") + "\(active) is pending"
            case (.running, let active?): return (last.map { "\($0), " } ?? "") + "\(active) is starting"
            }
        }

        private static func label(_ revision: Int?, _ tag: String?) -> String? {
            revision.map { "\($0)" + (tag.map { " (\($0))" } ?? "") }
        }
    }

    package struct Machine: Codable, Sendable, Equatable {
        package enum Kind: String, Codable, Sendable { case node, client }

        /// A client node can be `off`. A node that does not report is `offline`, because only its link may have failed.
        package enum State: String, Codable, Sendable, CaseIterable { case offline, unknown, off, on }

        package var name: String
        package var key: String
        package var kind: Kind
        package var state: State
        /// The version of edgenode.
        package var version: String?
        package var lastSeenSeconds: Int?
        /// For a client node: the name of the site's node to which it has last reported.
        package var reportsTo: String?
        /// By the rollout's name.
        package var releases: [String: Release] = [:]
        /// For a client node that is on. Nil if it has none.
        package var activeProblems: [Problem]?
    }

    /// The site's nodes and then its client nodes, each sorted by name.
    package var machines: [Machine]
    /// The nodes whose client nodes are missing or may be out of date. Nil if there are none.
    package var incomplete: [String]?

    package init(_ machines: [Machine] = []) { self.machines = machines }

    /// - Parameter active: the site's active revision of each rollout, where it is known.
    package init(_ site: SiteClientNodes, active: [String: Int]) {
        machines = site.nodes.map { Machine($0, active: active) }
        incomplete = site.incompleteSources.isEmpty ? nil : site.incompleteSources
    }

    /// Sorted.
    package var rolloutNames: [String] { Set(machines.flatMap(\.releases.keys)).sorted() }

    package mutating func add(_ releaseTags: [ReleaseTag], of rollout: String) {
        let tags = Dictionary(releaseTags.map { ($0.revision, $0.tag) }) { $1 }
        for index in machines.indices {
            guard var release = machines[index].releases[rollout] else { continue }
            release.tag = release.revision.flatMap { tags[$0] }
            release.activeTag = release.activeRevision.flatMap { tags[$0] }
            machines[index].releases[rollout] = release
        }
    }

    package var hidingTags: MachineList {
        var view = self
        for (index, machine) in machines.enumerated() {
            for name in machine.releases.keys {
                view.machines[index].releases[name]?.tag = nil
                view.machines[index].releases[name]?.activeTag = nil
            }
        }
        return view
    }

    package func hidingMessages(behind placeholder: String) -> MachineList {
        var view = self
        for (index, machine) in machines.enumerated() {
            view.machines[index].activeProblems = machine.activeProblems?.map {
                $0.hidingClaim(behind: placeholder)
            }
        }
        return view
    }
}

extension MachineList.Machine {
    init(_ node: VouchedClientNode, active: [String: Int]) {
        let state: State =
            switch node.presence {
            case .on: .on
            case .off: .off
            case .unknown: .unknown
            }
        self.init(name: node.state.name, key: "\(node.state.key)", kind: .client, state: state)
        version = node.state.version
        lastSeenSeconds = node.lastSeenSeconds
        reportsTo = node.memberName
        for (name, runner) in node.state.runners {
            releases[name] = MachineList.Release(runner, active: active[name])
        }
        if state == .on, !node.state.problems.isEmpty {
            activeProblems = node.state.problems.map { $0.wordedAsClaim(of: nil) }
        }
    }

    /// - Parameter report: nil if the node has never reported.
    init(_ node: FleetStatus.Node, report: NodeReport?) {
        self.init(name: node.name, key: node.key, kind: .node, state: .unknown)
        guard let report else { return }
        state = node.state == .offline ? .offline : .on
        version = report.health.version
        lastSeenSeconds = node.lastSeenSeconds
        releases = report.rollouts.compactMapValues {
            $0.progress.activeRevision.map(MachineList.Release.init(serving:))
        }
        for (name, runner) in report.runners { releases[name] = MachineList.Release(runner, active: nil) }
    }
}
