import FleetProblems
import Problems
import Support

extension FleetStatus.Node {
    /// Sets the problems that the head office has detected, and repeats them in `warnings`.
    mutating func setObserved(_ problems: [Problem]) {
        observedProblems = problems.isEmpty ? nil : problems
        warnings = observedProblems?.map(\.description)
    }

    /// A head office of release 0.5.0 or earlier sends only `warnings`.
    fileprivate var observed: [Problem] {
        observedProblems ?? (warnings ?? []).map { Problem(.unclassified, ["reason": $0]) }
    }
}

extension FleetStatus.Site {
    /// The problems and the alarms, the most severe first. What an offline node last reported is left out, because it may
    /// no longer hold.
    package var problems: [SiteProblem] {
        let ofSite = nodes.flatMap(\.observed) + offlineProblems + rolloutProblems
        var all = ofSite.map { SiteProblem(problem: $0) } + nodes.flatMap(reportedProblems)
        all += (clientNodes?.withProblems ?? []).flatMap {
            Self.list($0.activeProblems, alarms: $0.alarmDetails, of: $0.name)
        }
        return all.sorted { $0.severity > $1.severity }
    }

    /// The number of problems that make the site's state `problem`, including those for which a report had no room.
    package var errorCount: Int {
        problems.reduce(0) { count, entry in
            guard entry.problem.has(.problemsOmitted) else {
                return count + (entry.severity >= .error ? 1 : 0)
            }
            return count + Int(entry.problem.facts["errors"].flatMap { UInt16($0) } ?? 0)
        }
    }

    /// The problems that hold although the whole site is offline.
    var observedProblems: [SiteProblem] { nodes.flatMap(\.observed).map { SiteProblem(problem: $0) } }

    private var offlineProblems: [Problem] {
        nodes.filter { $0.state == .offline }.map {
            Problem(.nodeOffline, subject: $0.name, ["key": $0.key]).worded(for: siteNode(named: $0.name))
        }
    }

    private var rolloutProblems: [Problem] {
        let problems = rollouts.sorted { $0.key < $1.key }.compactMap { name, progress -> Problem? in
            let reason = progress.detail ?? "see the node's log"
            switch progress.state {
            case .failed: return Problem(.rolloutFailed, subject: name, ["reason": reason])
            case .rolledBack: return Problem(.siteRolledBack, subject: name, ["reason": reason])
            default: return nil
            }
        }
        return problems.map { $0.worded(for: siteNode(named: "NODE")) }
    }

    private func siteNode(named node: String) -> Problem.SiteNode? {
        enrolled == true ? Problem.SiteNode(site: name, node: node) : nil
    }

    private func reportedProblems(of node: FleetStatus.Node) -> [SiteProblem] {
        guard node.state != .offline, let health = node.health?.classifyingSentence else { return [] }
        let name = nodes.count > 1 ? node.name : nil
        return Self.list(health.activeProblems ?? [], alarms: health.alarmDetails ?? [], of: name)
    }

    private static func list(_ problems: [Problem], alarms: [Problem], of name: String?) -> [SiteProblem] {
        // A critical problem also raises an alarm, which is listed once the problem has ended.
        let present = Set(problems.map(\.identity))
        let alarms = alarms.filter { !present.contains($0.identity) }
        return problems.map { SiteProblem(problem: $0, node: name) }
            + alarms.reversed().map { SiteProblem(problem: $0, node: name, isAlarm: true) }
    }
}

extension [FleetStatus.Site] {
    /// Says how to acknowledge the alarms of these sites. Nil if the head office can acknowledge none.
    package var alarmHint: String? {
        let sites = filter { site in
            site.enrolled == true && site.problems.contains { $0.isAlarm && !$0.problem.has(.olderNodeAlarm) }
        }
        guard let first = sites.first else { return nil }
        let name = sites.count == 1 ? ShellText.argument(first.name) : "SITE"
        return "To acknowledge alarms, run: sudo edgenode site alarms \(name) --seen"
    }
}
