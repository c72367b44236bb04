import StatusReport
import Support

extension StatusPage {
    /// The node's own state: a one-sentence summary, and a line for each problem.
    var state: (isWell: Bool, headline: String, problems: [String]) {
        let node = report.node
        let problems = node.listedProblems
        var lines = problems.map { $0.isError ? "\($0)" : "Warning: \($0)" }
        if let members = node.deadMembersSummary { lines.append("Members: \(members).") }
        guard node.notReadyBecause == nil else { return (false, "Not ready.", lines) }
        let hasErrors = problems.contains(where: \.isError)
        let asked = node.upstreams.filter(\.isAsked)
        let unreachable = node.upstreams.filter { !$0.isHealthy }
        let names = unreachable.map(\.configuredName).joined(separator: ", ")
        let words: String
        if !unreachable.isEmpty, unreachable.count == asked.count {
            words = "All upstreams are down; serving cached content. Unreachable: \(names)"
        } else if !unreachable.isEmpty {
            // The state of the other upstreams is unknown, since they may not have been contacted recently.
            words = "Cannot reach \(names); serving cached content"
        } else if hasErrors {
            words = "Serving, with problems"
        } else {
            words = asked.isEmpty ? "Ready" : "Ready; upstreams are reachable"
        }
        return (unreachable.isEmpty && !hasErrors, words + ".", lines)
    }

    /// The alarms, latest first, and the button that acknowledges them.
    var alarms: String {
        let alarms = report.node.pastAlarms
        guard let last = alarms.last else { return "" }
        let lines = alarms.reversed().map { alarm in
            let minute = String(alarm.time.prefix(16).replacing("T", with: " "))
            return "<p class=\"bad\"><span class=\"soft\">\(Markup.escaped(minute)) UTC</span><br>"
                + "\(Markup.escaped("\(alarm.problem)"))</p>"
        }
        return """
            <section><h2>Alarms</h2>\(lines.joined(separator: "\n"))
            <form method="post" action="\(AlarmRoutes.clearFromPage.rules.path.text())?until=\(Markup.escaped(last.time))"><button>Mark as seen</button>
            <span class="soft">Requires the operator role. Or run: edgenode alarms --seen</span></form></section>
            """
    }
}

extension NodeStatus.Upstream {
    /// Whether the upstream's current state is known.
    fileprivate var isAsked: Bool { !isHealthy || detail.isEmpty }
}
