import Gossip
import Support

/// The latest report of each node. Times are milliseconds since 1970 and are passed in.
package struct FleetTable: Sendable {
    package struct Row: Sendable {
        package let signed: SignedReport
        package let received: Int64

        func isOffline(now: Int64) -> Bool {
            .milliseconds(now - received) > signed.report.interval * 4 + .seconds(3)
        }
    }

    /// A node that is expected to report.
    package struct Member: Sendable {
        let node: NodeID
        let name: String
        let site: String

        package init(_ node: NodeID, name: String, site: String) {
            (self.node, self.name, self.site) = (node, name, site)
        }
    }

    package enum Outcome: Sendable { case recorded, replayed, full }

    package static let nodeLimit = 16_384

    package private(set) var rows: [NodeID: Row] = [:]

    package init() {}

    package mutating func record(_ signed: SignedReport, now: Int64) -> Outcome {
        if let last = rows[signed.node] {
            guard last.signed.report.sequence < signed.report.sequence else { return .replayed }
        } else if rows.count >= Self.nodeLimit {
            return .full
        }
        rows[signed.node] = Row(signed: signed, received: now)
        return .recorded
    }

    /// Removes the nodes of a site, or a node by its name or key, and returns how many there were.
    package mutating func forget(_ name: String) -> Int {
        let before = rows.count
        rows = rows.filter { ![$1.signed.report.site.name, $1.signed.report.name, "\($0)"].contains(name) }
        return before - rows.count
    }

    package func status(of rollouts: [Rollout], expecting members: [Member], now: Int64) -> FleetStatus {
        let rollouts = rollouts.filter { !$0.removed }.sorted { $0.name < $1.name }
        let reported = Dictionary(grouping: rows.values, by: \.signed.report.site.name)
        let silent = Dictionary(grouping: members.filter { rows[$0.node] == nil }, by: \.site)
        var status = FleetStatus()
        status.sites = Set(reported.keys).union(silent.keys).sorted().map {
            Self.site($0, reported[$0] ?? [], silent: silent[$0] ?? [], rollouts, now: now)
        }
        status.rollouts = rollouts.map { rollout in
            let states = status.sites.compactMap { $0.rollouts[rollout.name]?.state.rawValue }
            return FleetStatus.Summary(
                name: rollout.name, revision: rollout.revision, created: rollout.created,
                restores: rollout.restores, delivery: rollout.delivery, promoted: rollout.promoted,
                images: rollout.content.images.map(\.text),
                modules: rollout.content.files.count { $0.name.hasSuffix(".zip") }, sites: states.count,
                states: Dictionary(states.map { ($0, 1) }, uniquingKeysWith: +))
        }
        return status
    }

    private static func site(
        _ name: String, _ rows: [Row], silent: [Member], _ rollouts: [Rollout], now: Int64
    )
        -> FleetStatus.Site
    {
        let rows = rows.sorted { $0.signed.node.bytes.lexicographicallyPrecedes($1.signed.node.bytes) }
        let nodes =
            rows.map { row in
                let report = row.signed.report
                return FleetStatus.Node(
                    key: "\(row.signed.node)", name: report.name,
                    state: row.isOffline(now: now) ? .offline : report.health.problem == nil ? .ok : .problem,
                    lastSeenSeconds: Int(max(0, now - row.received) / 1000), health: report.health)
            } + silent.map { FleetStatus.Node(key: "\($0.node)", name: $0.name, state: .unknown) }
        // A node that is offline while others are not cannot hold up the site.
        let online = rows.filter { !$0.isOffline(now: now) }
        let reports = (online.isEmpty ? rows : online).map(\.signed.report)
        var site = FleetStatus.Site(
            name: name, labels: Set(reports.flatMap(\.site.labels)).sorted(), state: .ok,
            lastSeenSeconds: nodes.compactMap(\.lastSeenSeconds).min(),
            nodes: nodes.sorted { ($0.name, $0.key) < ($1.name, $1.key) }, rollouts: [:])
        for rollout in rollouts {
            var all = reports.filter { rollout.targets($0.site) }.map { progress(of: $0, with: rollout) }
            if !silent.isEmpty, rollout.targets(SiteIdentity(name: name)) {
                all.append(
                    RolloutProgress(.pending, "\(silent[0].name) has never reported; start or upgrade it"))
            }
            site.rollouts[rollout.name] = all.min {
                ($0.state.rank, $0.percent ?? 0) < ($1.state.rank, $1.percent ?? 0)
            }
            if online.isEmpty { site.rollouts[rollout.name]?.secondsLeft = nil }
        }
        site.state =
            if online.isEmpty { rows.isEmpty ? .unknown : .offline } else if !site.problems.isEmpty {
                .problem
            } else { silent.isEmpty ? .ok : .unknown }
        return site
    }

    private static func progress(of report: NodeReport, with rollout: Rollout) -> RolloutProgress {
        let entry = report.rollouts[rollout.name]
        if let entry, (rollout.id...rollout.serial).contains(entry.serial),
            entry.progress.state != .untargeted
        {
            return entry.progress
        }
        var progress =
            entry?.serial ?? 0 > rollout.serial
            ? RolloutProgress(.failed, "the node has a newer list of this name; create the rollout again")
            : RolloutProgress(.pending)
        progress.activeRevision = entry?.progress.activeRevision
        return progress
    }
}

extension FleetTable {
    private static let magic = Array("edgenode-fleet-v1\n".utf8)

    package var encoded: [UInt8] {
        var writer = WireWriter()
        writer.write(Self.magic)
        for row in rows.values {
            writer.writeNumber(UInt64(clamping: row.received))
            writer.writeBlock(row.signed.bytes)
        }
        return writer.bytes
    }

    package init(parsing bytes: [UInt8]) throws(WireError) {
        guard bytes.starts(with: Self.magic) else { throw .malformed("not a table of reports") }
        var reader = WireReader(bytes.dropFirst(Self.magic.count))
        while !reader.isAtEnd {
            let received = Int64(try reader.readNumber(limit: 1 << 53))
            _ = record(try SignedReport(parsing: Array(try reader.readBlock(limit: 1 << 16))), now: received)
        }
    }
}
