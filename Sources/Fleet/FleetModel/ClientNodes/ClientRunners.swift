import Problems

/// Decides how the runners on a site's client nodes affect the site's progress with one rollout (docs/fleet/client-nodes.md).
///
/// A client node that is switched off holds up nothing, but its failure counts until it has another result.
package struct ClientRunners: Sendable {
    private struct Runner {
        let node: VouchedClientNode
        /// Pending unless the client node has reported on the site's active revision.
        let status: RunStatus
        let obstacle: String?

        var name: String { node.state.name }
        var isAwaited: Bool { node.presence != .off && status.state != .succeeded }
    }

    private let site: SiteClientNodes
    private let rollout: Rollout

    package init(of site: SiteClientNodes, for rollout: Rollout) {
        self.site = site
        self.rollout = rollout
    }

    var isEmpty: Bool {
        !site.mayLackRunners && site.nodes.allSatisfy { $0.state.runners[rollout.name] == nil }
    }

    /// - Parameters:
    ///   - members: the progress of the site's nodes.
    ///   - isTrial: whether the site is a canary of a revision that is not released yet.
    package func applied(to members: RolloutProgress, isTrial: Bool) -> RolloutProgress {
        guard !isEmpty else { return members }
        var progress = members
        // One of the site's nodes can have the newest revision before the others, and its client nodes then run it.
        let failure = runners(of: rollout.revision).first { $0.status.state == .failed }
        let isStopped = [.failed, .rolledBack].contains(members.state)
        if let failure, !isStopped {
            progress.state = .failed
            progress.detail = failure.status.summary
            progress.activeRevision = rollout.revision
        }
        let runners = runners(of: progress.activeRevision)
        progress.clientRuns = runners.isEmpty ? nil : Self.count(runners)
        progress.run = run(of: runners, after: members.run)
        guard progress.state == .complete else { return progress }

        let online = runners.filter { $0.node.presence == .on }
        if let runner = online.first(where: { $0.obstacle != nil }), let obstacle = runner.obstacle {
            progress.state = .failed
            progress.detail = "\(runner.name) cannot run the revision: \(obstacle)"
        } else if let window = online.compactMap(\.status.window).first {
            let waiting = online.filter { $0.status.window != nil }
            progress.state = .waiting
            progress.detail = "for the window \(window) to run the program on \(Self.names(of: waiting))"
        } else if let runner = online.first(where: \.status.isPostponed) {
            progress.state = .waiting
            progress.detail = "for the program to try again on \(runner.name)"
        } else if isTrial, let reason = reasonToWait(for: runners, hasOtherRunner: members.run != nil) {
            progress.state = .waiting
            progress.detail = reason
        }
        return progress
    }

    private func runners(of revision: Int?) -> [Runner] {
        site.nodes.compactMap { node in
            guard let runner = node.state.runners[rollout.name] else { return nil }
            // A rollout that was removed and created again repeats the numbers of its revisions.
            let isSameRollout = revision != rollout.revision || runner.id ?? 0 >= rollout.id
            guard revision != nil, runner.revision == revision, isSameRollout else {
                return Runner(node: node, status: RunStatus(.pending), obstacle: runner.obstacle)
            }
            var status = runner.status
            let awaitsRetry = node.presence == .on && runner.id ?? 0 < rollout.retry ?? 0
            if status.state == .failed, awaitsRetry { status = RunStatus(.pending) }
            if status.state == .failed { status.machine = node.state.name }
            return Runner(node: node, status: status, obstacle: runner.obstacle)
        }
    }

    /// Nil if the site's only runners are switched off and have no result.
    private func run(of runners: [Runner], after members: RunStatus?) -> RunStatus? {
        var counted = [members].compactMap(\.self)
        counted += runners.filter { $0.isAwaited || $0.status.hasResult }.map(\.status)
        if site.mayLackRunners { counted.append(RunStatus(.pending)) }
        return counted.min { $0.state.rank < $1.state.rank }
    }

    private func reasonToWait(for runners: [Runner], hasOtherRunner: Bool) -> String? {
        if site.mayLackRunners {
            return "for the list of client nodes from \(site.incompleteSources.abbreviatedList(limit: 3))"
        }
        let awaited = runners.filter(\.isAwaited)
        let online = awaited.filter { $0.node.presence == .on }
        if !online.isEmpty { return "for the program to succeed on \(Self.names(of: online))" }
        let isUntried = !hasOtherRunner && !runners.contains { $0.node.presence == .on }
        let unknown = isUntried ? runners.filter { $0.node.presence == .unknown } : awaited
        if !unknown.isEmpty { return "for news of \(Self.names(of: unknown)), which may be switched on" }
        return isUntried ? "for a runner, because all are switched off: \(Self.names(of: runners))" : nil
    }

    private static func names(of runners: [Runner]) -> String {
        runners.map(\.name).abbreviatedList(limit: 3)
    }

    private static func count(_ runners: [Runner]) -> RolloutProgress.ClientRuns {
        var counts = RolloutProgress.ClientRuns()
        for runner in runners {
            switch (runner.status.state, runner.node.presence) {
            case (.succeeded, _): counts.succeeded += 1
            case (.failed, _): counts.failed += 1
            case (_, .on): counts.pending += 1
            case (_, .off): counts.off += 1
            case (_, .unknown): counts.unknown += 1
            }
        }
        return counts
    }
}
