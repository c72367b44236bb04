import FleetModel
import FleetPages  // keep
import FoundationEssentials
import Glibc
import NodeConfig
import OperatorAPI
import StatusReport
import StatusUI
import Support

/// Formats the fleet's status for a terminal.
enum FleetText {
    /// The problems, and then the sites with the most urgent first.
    static func sites(_ fleet: FleetStatus, _ layout: FleetLayout = FleetLayout()) -> [String] {
        var summary =
            layout.lines(of: ProblemGroup.problems(at: fleet.sites), noun: "problem")
            + [fleet.sites.alarmHint].compactMap(\.self)
            + layout.lines(of: ProblemGroup.failedPulls(at: fleet.sites), noun: "failed pull")
        if !summary.isEmpty || fleet.sites.contains(where: { $0.state != .ok }) {
            summary = [fleet.stateSummary] + summary + [""]
        }
        let table = layout.lines(ofSites: fleet.sites.mostUrgentFirst, state: \.state.rawValue) {
            Table.sites($0, rollouts: fleet.rollouts, in: .text)
        }
        return summary + table + (fleet.clientNodeSummary.map { ["", $0] } ?? [])
    }

    static func candidates(_ candidates: [FleetStatus.Candidate]) -> [String] {
        guard !candidates.isEmpty else { return [] }
        return ["", "These nodes are not in the site list, so they do not count and get no rollouts:"]
            + Table.candidates(candidates, in: .text).lines
            + ["If one is yours, run: sudo edgenode site adopt CANDIDATE --node KEY"]
    }

    static func refused(_ nodes: [FleetStatus.RefusedNode]) -> [String] {
        guard !nodes.isEmpty else { return [] }
        return [
            "", "The site list does not know the logins of these nodes. Rollouts wait for the awaited ones:",
        ]
            + Table.refusedNodes(nodes, in: .text).lines
            + [
                "If one is yours, check its address and run: sudo edgenode site adopt REFUSED --node KEY",
                "To dismiss one, run: sudo edgenode fleet forget KEY",
            ]
    }

    static func hiddenAwaited(_ count: Int?) -> [String] {
        guard let count else { return [] }
        return [
            "",
            "Rollouts wait for \(pluralize(count, "refused node")) claiming a known site. "
                + "Anyone can make that claim, so no name or key is shown.",
            "If edgenode status on a machine of yours says that it is refused, run sudo edgenode key there, "
                + "and admit that key (docs/fleet/reference/recovery.md#awaited-nodes).",
            "If none is yours, dismiss all refused nodes: sudo edgenode fleet forget '*'",
        ]
    }

    static func recovery(_ recovery: FleetStatus.Recovery?) -> [String] {
        guard let recovery else { return [] }
        var lines: [String] = []
        if !recovery.pending.isEmpty {
            lines += ["", "Sites have returned these changes. A removal suspends access until you decide:"]
            lines += Table.returnedChanges(recovery.pending, in: .text).lines
            lines += [
                "If you made a change, run: sudo edgenode fleet approve ID",
                "Otherwise run: sudo edgenode fleet reject ID",
            ]
        }
        return lines
            + [recovery.refusalProblem?.description, recovery.notice].compactMap(\.self).flatMap { ["", $0] }
    }

    static func rollouts(_ rollouts: [FleetStatus.Summary]) -> [String] {
        Table.rollouts(rollouts, now: Int64(time(nil)), in: .text).lines
    }

    /// The failures, and then the sites with the most urgent first.
    static func status(_ status: RolloutStatus, _ layout: FleetLayout = FleetLayout()) -> [String] {
        var head = [headline(status)]
        if let wan = status.rollout.wanBytes, let plain = status.rollout.plainBytes, plain > 0 {
            let crossed = (status.rollout.wanIsPartial == true ? "at least " : "") + ByteSize.rounded(wan)
            head.append("\(crossed) crossed the WAN; plain pulls would take \(ByteSize.rounded(plain))")
        }
        if let release = status.rollout.tags?.last(where: { $0.revision == status.rollout.revision }) {
            head.append("release tag: \(release.tag)")
        }
        for stock in status.rollout.stock?.revisions ?? [] where stock.state != .complete {
            head += [summary(of: stock)] + stock.details.map { "  \($0)" }
        }
        if status.rollout.name == "edgenode" { head += upgrades(status) }
        let failures = ProblemGroup.failures(of: status.rollout.name, at: status.targets)
        let problems =
            layout.lines(of: failures, noun: "failure", details: output)
            + layout.lines(of: ProblemGroup.failedPulls(at: status.targets), noun: "failed pull")
        let rollout = status.rollout
        let table = layout.lines(
            ofSites: rollout.mostUrgentFirst(status.targets),
            state: { rollout.progress(at: $0).state.rawValue },
            table: { Table.targets($0, of: rollout, in: .text) })
        return head + (problems.isEmpty ? [] : problems + [""]) + table
    }

    static func summary(of stock: RolloutStock.Revision) -> String {
        stock.summary + (stock.fetchedBytes.map { " (\(ByteSize.rounded($0)) so far)" } ?? "")
    }

    /// Tells apart the complete sites of the rollout that upgrades edgenode.
    private static func upgrades(_ status: RolloutStatus) -> [String] {
        let complete = status.sites.filter { $0.progress.state == .complete }
        let upgraded = complete.count { $0.progress.run?.state == .succeeded }
        let holding = complete.filter { !$0.progress.hasRunner }.map(\.name)
        let count = "installed at \(pluralize(upgraded, "site"))"
        guard !holding.isEmpty else { return [count] }
        let rest = holding.count > 10 ? " and \(holding.count - 10) more" : ""
        return [
            count,
            "not opted in to upgrades, so the package is only stored: "
                + holding.prefix(10).joined(separator: ", ") + rest,
        ]
    }

    private static func output(of group: ProblemGroup) -> [String] {
        guard let output = group.output, let site = group.members.first?.site else { return [] }
        return ["  the end of the output at \(site):"]
            + output.split(whereSeparator: \.isNewline).map { "    \($0)" }
    }

    static func headline(_ status: RolloutStatus) -> String {
        let rollout = status.rollout
        var text =
            "\(rollout.name), revision \(rollout.revision)"
            + (rollout.restores.map { " (restores \($0))" } ?? "")
        text +=
            rollout.sites == 0
            ? ": no site that has reported matches; compare --to with `edgenode fleet`"
            : ": \(rollout.complete) of \(pluralize(rollout.sites, "site")) complete"
        if status.restoreSecondsLeft != nil { text += "; more sites may return after the restore" }
        guard !rollout.promoted else { return text }
        text += "; canaries first"
        if status.canarySites.isEmpty {
            return text + ", but no site matches --canary; create the rollout again or promote it"
        }
        guard let seconds = rollout.canarySecondsLeft else { return text }
        // Whole minutes keep the log of `rollout wait` short.
        return text + ", \(pluralize((seconds - 1) / 60 + 1, "minute")) of canary time left"
    }
}

/// One rollout with the sites that it targets: the JSON of `edgenode rollout status`.
struct RolloutStatus: Encodable {
    struct Site: Encodable {
        let name: String
        let offline: Bool
        let lastSeenSeconds: Int?
        let percent: Int?
        let progress: RolloutProgress
    }

    let rollout: FleetStatus.Summary
    let sites: [Site]
    let canarySites: [String]
    let restoreSecondsLeft: Int?
    /// Not encoded.
    let targets: [FleetStatus.Site]

    private enum CodingKeys: CodingKey { case rollout, sites, canarySites, restoreSecondsLeft }

    init?(_ name: String, in fleet: FleetStatus) {
        guard let rollout = fleet.rollouts.first(where: { $0.name == name }) else { return nil }
        self.rollout = rollout
        restoreSecondsLeft = fleet.restoreSecondsLeft
        canarySites = fleet.sites.filter(rollout.isCanary).map(\.name)
        targets = fleet.sites.filter { $0.rollouts[name] != nil }
        sites = targets.compactMap { site in
            site.rollouts[name].map {
                Site(
                    name: site.name, offline: site.state == .offline, lastSeenSeconds: site.lastSeenSeconds,
                    percent: $0.percent, progress: $0)
            }
        }
    }
}
