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

    static func sites(_ fleet: FleetStatus) -> [String] {
        func size(_ bytes: Int64?) -> String { bytes.map(ByteSize.rounded) ?? "unknown" }
        let head =
            ["SITE", "STATE", "LAST SEEN", "VERSION", "STORE", "WAN", "SAVED", "ALARMS"]
            + fleet.rollouts.map(\.name)
        let rows = fleet.sites.map { site in
            [
                site.name, state(of: site), age(site.lastSeenSeconds),
                site.versions.joined(separator: ","),
                size(site.total(\.storeBytes)) + (site.total(\.storeLimit).map { " of \(size($0))" } ?? ""),
                site.usage?.text(size: ByteSize.rounded, time: WarmProgress.time) ?? "unknown",
                size(site.usage?.savedBytes),
                site.lastSeenSeconds == nil ? "unknown" : "\(site.alarms)",
            ] + fleet.rollouts.map { site.rollouts[$0.name]?.label ?? "-" }
        }
        return TextTable.lines([head] + rows)
            + fleet.sites.flatMap { site in
                (site.state == .problem ? site.problems : site.warnings).map { "\(site.name): \($0)" }
            }
    }

    static func candidates(_ candidates: [FleetStatus.Candidate]) -> [String] {
        guard !candidates.isEmpty else { return [] }
        let rows = candidates.map {
            [
                $0.site, $0.name, $0.address ?? "-", age($0.lastSeenSeconds),
                $0.labels.isEmpty ? "-" : $0.labels.joined(separator: ","), $0.key,
            ]
        }
        return ["", "These nodes are not in the inventory, so they do not count and get no rollouts:"]
            + TextTable.lines([["CANDIDATE", "NODE", "ADDRESS", "LAST SEEN", "LABELS", "KEY"]] + rows)
            + ["If one is yours, run: sudo edgenode site adopt CANDIDATE --node KEY"]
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
                        rollout.name, "\(rollout.revision)",
                        age(max(0, Int(time(nil)) - Int(rollout.created))),
                        rollout.delivery.targets.map(\.rawValue).joined(separator: " "),
                        "\(rollout.complete) of \(rollout.sites)", "\(rollout.states["failed"] ?? 0)",
                    ]
                })
    }

    static func status(_ status: RolloutStatus) -> [String] {
        let rows = status.sites.map { site in
            [
                site.name, site.progress.activeRevision.map(String.init) ?? "-",
                age(site.lastSeenSeconds) + (site.offline ? " (offline)" : ""),
                site.progress.summary(time: WarmProgress.time),
            ]
        }
        var head = [headline(status)]
        if let wan = status.rollout.wanBytes, let plain = status.rollout.plainBytes, plain > 0 {
            let crossed = (status.rollout.wanIsPartial == true ? "at least " : "") + ByteSize.rounded(wan)
            head.append("\(crossed) crossed the WAN; plain pulls would take \(ByteSize.rounded(plain))")
        }
        return head
            + (rows.isEmpty ? [] : TextTable.lines([["SITE", "ACTIVE", "LAST SEEN", "STATE"]] + rows))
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

    init?(_ name: String, in fleet: FleetStatus) {
        guard let rollout = fleet.rollouts.first(where: { $0.name == name }) else { return nil }
        self.rollout = rollout
        canarySites = fleet.sites.filter { site in
            rollout.delivery.canaries.contains {
                $0.matches(SiteIdentity(name: site.name, labels: site.labels))
            }
        }.map(\.name)
        sites = fleet.sites.compactMap { site in
            site.rollouts[name].map {
                Site(
                    name: site.name, offline: site.state == .offline, lastSeenSeconds: site.lastSeenSeconds,
                    percent: $0.percent, progress: $0)
            }
        }
    }
}
