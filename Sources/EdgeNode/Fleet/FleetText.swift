import FleetHeadOffice
import FleetModel
import FoundationEssentials
import Glibc
import NodeConfig
import Prefetch
import StatusReport
import Support
import Warming

/// Formats the fleet's status for a terminal.
enum FleetText {
    static func show(json value: some Encodable) throws {
        let encoder = FleetResponder.encoder()
        encoder.outputFormatting.insert(.prettyPrinted)
        Terminal.show(String(decoding: try encoder.encode(value), as: UTF8.self))
    }

    /// The problems, and then the sites with the most urgent first.
    static func sites(_ fleet: FleetStatus, _ layout: FleetLayout = FleetLayout()) -> [String] {
        func size(_ bytes: Int64?) -> String { bytes.map(ByteSize.rounded) ?? "unknown" }
        var summary =
            layout.lines(of: ProblemGroup.problems(at: fleet.sites), noun: "problem")
            + layout.lines(of: ProblemGroup.failedPulls(at: fleet.sites), noun: "failed pull")
        if !summary.isEmpty || fleet.sites.contains(where: { $0.state != .ok }) {
            summary = [fleet.stateSummary] + summary + [""]
        }
        let head =
            ["SITE", "STATE", "LAST SEEN", "EDGENODE", "STORE", "WAN", "SAVED", "ALARMS"]
            + fleet.rollouts.map(\.name)
        let sites = FleetStatus.State.allCases.flatMap { state in fleet.sites.filter { $0.state == state } }
        let table = layout.table(head, sites, state: \.state.rawValue) { site in
            let rollouts = fleet.rollouts.map { rollout -> String in
                guard let progress = site.rollouts[rollout.name] else { return "-" }
                return ([progress.label] + progress.facts(in: rollout)).joined(separator: ", ")
            }
            let limit = site.total(\.storeLimit).map { " of \(size($0))" } ?? ""
            return [
                site.name, state(of: site), age(site.lastSeenSeconds), site.versions.joined(separator: ","),
                size(site.total(\.storeBytes)) + limit,
                site.usage?.text(size: ByteSize.rounded, time: WarmProgress.time) ?? "unknown",
                size(site.usage?.savedBytes), site.lastSeenSeconds == nil ? "unknown" : "\(site.alarms)",
            ] + rollouts
        }
        return summary + table
    }

    static func candidates(_ candidates: [FleetStatus.Candidate]) -> [String] {
        guard !candidates.isEmpty else { return [] }
        let rows = candidates.map {
            [
                $0.site, $0.name, $0.address ?? "-", age($0.lastSeenSeconds),
                $0.labels.isEmpty ? "-" : $0.labels.joined(separator: ","), $0.key,
            ]
        }
        return ["", "These nodes are not in the site list, so they do not count and get no rollouts:"]
            + TextTable.lines([["CANDIDATE", "NODE", "ADDRESS", "LAST SEEN", "LABELS", "KEY"]] + rows)
            + ["If one is yours, run: sudo edgenode site adopt CANDIDATE --node KEY"]
    }

    static func refused(_ nodes: [FleetStatus.RefusedNode]) -> [String] {
        guard !nodes.isEmpty else { return [] }
        let rows = nodes.map {
            [$0.site, $0.name, $0.address ?? "-", age($0.lastSeenSeconds), $0.awaited ? "yes" : "no", $0.key]
        }
        return [
            "", "The site list does not know the logins of these nodes. Rollouts wait for the awaited ones:",
        ]
            + TextTable.lines([["REFUSED", "NODE", "ADDRESS", "LAST SEEN", "AWAITED", "KEY"]] + rows)
            + [
                "If one is yours, check its address and run: sudo edgenode site adopt REFUSED --node KEY",
                "To dismiss one, run: sudo edgenode fleet forget KEY",
            ]
    }

    static func recovery(_ recovery: FleetStatus.Recovery?) -> [String] {
        guard let recovery else { return [] }
        var lines: [String] = []
        if !recovery.pending.isEmpty {
            let rows = recovery.pending.map { [$0.id, $0.returnedBy, $0.description] }
            lines += ["", "Sites have returned these changes. A removal suspends access until you decide:"]
            lines += TextTable.lines([["ID", "RETURNED BY", "CHANGE"]] + rows)
            lines += [
                "If you made a change, run: sudo edgenode fleet approve ID",
                "Otherwise run: sudo edgenode fleet reject ID",
            ]
        }
        return lines + [recovery.refusalProblem, recovery.notice].compactMap(\.self).flatMap { ["", $0] }
    }

    private static func state(of site: FleetStatus.Site) -> String {
        site.state.rawValue
            + (site.nodes.isEmpty ? " (not joined)" : site.enrolled == false ? " (not enrolled)" : "")
    }

    static func rollouts(_ rollouts: [FleetStatus.Summary]) -> [String] {
        TextTable.lines(
            [["NAME", "REVISION", "CREATED", "TARGETS", "COMPLETE", "FAILED"]]
                + rollouts.map { rollout in
                    [
                        rollout.name, rollout.label(ofRevision: rollout.revision),
                        age(max(0, Int(time(nil)) - Int(rollout.created))),
                        rollout.delivery.targets.map(\.rawValue).joined(separator: " "),
                        "\(rollout.complete) of \(rollout.sites)", "\(rollout.states["failed"] ?? 0)",
                    ]
                })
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
        if status.rollout.name == "edgenode" { head += upgrades(status) }
        let failures = ProblemGroup.failures(of: status.rollout.name, at: status.targets)
        let problems =
            layout.lines(of: failures, noun: "failure", details: output)
            + layout.lines(of: ProblemGroup.failedPulls(at: status.targets), noun: "failed pull")
        let sites = RolloutProgress.State.allCases.flatMap { state in
            let sites = status.sites.filter { $0.progress.state == state }
            return sites.filter(\.offline) + sites.filter { !$0.offline }
        }
        let table = layout.table(
            ["SITE", "ACTIVE", "CLIENTS PULLED", "LAST SEEN", "STATE"], sites,
            state: \.progress.state.rawValue
        ) { site in
            var progress = site.progress
            // The reason is listed above the table.
            if progress.state == .failed { progress.detail = nil }
            return [
                site.name, progress.activeLabel(in: status.rollout), progress.clientsLabel,
                age(site.lastSeenSeconds) + (site.offline ? " (offline)" : ""),
                progress.summary(time: WarmProgress.time),
            ]
        }
        return head + (problems.isEmpty ? [] : problems + [""]) + table
    }

    /// Tells apart the complete sites of the rollout that upgrades edgenode.
    private static func upgrades(_ status: RolloutStatus) -> [String] {
        let complete = status.sites.filter { $0.progress.state == .complete }
        let upgraded = complete.count { $0.progress.run?.state == .succeeded }
        let holding = complete.filter { $0.progress.run == nil }.map(\.name)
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

    private static func age(_ seconds: Int?) -> String {
        seconds.map { "\(WarmProgress.time($0)) ago" } ?? "never"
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
