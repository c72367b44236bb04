import FleetModel
import StatusModel
import StatusUI

/// The tables of sites and their nodes.
extension Table {
    /// The table of `edgenode fleet` and of the fleet's page.
    package static func sites(
        _ sites: some Sequence<FleetStatus.Site>, rollouts: [FleetStatus.Summary], in form: Form
    ) -> Table {
        typealias SiteColumn = Column<FleetStatus.Site>
        func progress(only kind: Form.Kind) -> [SiteColumn] {
            rollouts.map { rollout in
                SiteColumn(rollout.name, text: rollout.name, only: kind) {
                    Cell(progressOf: $0, with: rollout)
                }
            }
        }
        var columns = [SiteColumn("site") { Cell(site: $0) }, SiteColumn("state") { Cell(stateOf: $0) }]
        // Scripts find the other columns by position, so the text has the rollouts last.
        columns += progress(only: .page)
        columns += [
            SiteColumn("last seen") { Cell(age: $0.lastSeenSeconds, in: form) },
            SiteColumn("edgenode") { Cell($0.versions.joined(separator: form.kind == .text ? "," : ", ")) },
            SiteColumn("store") { Cell(bytes: $0.total(\.storeBytes), of: $0.total(\.storeLimit), in: form) },
            SiteColumn("WAN") { Cell(usage: $0.usage, in: form) },
            SiteColumn("saved") { Cell(bytes: $0.usage?.savedBytes, in: form) },
            SiteColumn("alarms") { $0.lastSeenSeconds == nil ? Cell("unknown") : Cell(count: $0.alarms) },
            SiteColumn("labels", only: .page) { Cell($0.labels.joined(separator: " ")) },
        ]
        let sites = Array(sites)
        if sites.contains(where: { $0.clientNodes != nil }) {
            columns.append(SiteColumn("client nodes", only: .page) { Cell($0.clientNodes?.label ?? "-") })
        }
        columns += progress(only: .text)
        return Table(sites, id: "sites", in: form, columns)
    }

    /// The nodes of one site, with the figures that they have reported.
    static func nodes(_ nodes: [FleetStatus.Node], in form: Form) -> Table {
        typealias NodeColumn = Column<FleetStatus.Node>
        let columns = [
            NodeColumn.plain("node") { $0.name + ($0.cloned == true ? " (cloned)" : "") },
            NodeColumn("state") { Cell(state: $0.state) },
            NodeColumn.plain("address") { $0.address ?? "unknown" },
            NodeColumn("last seen") { Cell(age: $0.lastSeenSeconds, in: form) },
            NodeColumn.plain("edgenode") { $0.health?.version ?? "" },
            NodeColumn("clock") { Cell(clockOf: $0, in: form) },
            NodeColumn("store") { Cell(bytes: $0.health?.storeBytes, of: $0.health?.storeLimit, in: form) },
            NodeColumn("served") { Cell(bytes: $0.health?.servedBytes, in: form) },
            NodeColumn("WAN") { node in Cell(usage: node.health.flatMap { WANUsage([$0]) }, in: form) },
            NodeColumn.plain("key") { $0.key },
        ]
        return Table(nodes, id: "nodes", in: form, columns)
    }

    package static func candidates(_ candidates: [FleetStatus.Candidate], in form: Form) -> Table {
        typealias NodeColumn = Column<FleetStatus.Candidate>
        let columns = [
            NodeColumn.plain("candidate") { $0.site },
            NodeColumn.plain("node") { $0.name },
            NodeColumn.plain("address") { $0.address ?? "-" },
            NodeColumn("last seen") { Cell(age: $0.lastSeenSeconds, in: form) },
            NodeColumn.plain("labels") { $0.labels.isEmpty ? "-" : $0.labels.joined(separator: ",") },
            NodeColumn.plain("key") { $0.key },
        ]
        return Table(candidates, in: form, columns)
    }

    package static func refusedNodes(_ nodes: [FleetStatus.RefusedNode], in form: Form) -> Table {
        typealias NodeColumn = Column<FleetStatus.RefusedNode>
        let columns = [
            NodeColumn.plain("refused") { $0.site },
            NodeColumn.plain("node") { $0.name },
            NodeColumn.plain("address") { $0.address ?? "-" },
            NodeColumn("last seen") { Cell(age: $0.lastSeenSeconds, in: form) },
            NodeColumn.plain("awaited") { $0.awaited ? "yes" : "no" },
            NodeColumn.plain("key") { $0.key },
        ]
        return Table(nodes, in: form, columns)
    }

    package static func returnedChanges(_ changes: [FleetStatus.Recovery.Change], in form: Form) -> Table {
        Table(
            changes, in: form,
            [
                .plain("ID") { $0.id }, .plain("returned by") { $0.returnedBy },
                .plain("change") { $0.description },
            ])
    }
}

extension Sequence<FleetStatus.Site> {
    /// The sites with the most urgent state first, and otherwise in their present order.
    package var mostUrgentFirst: [FleetStatus.Site] {
        FleetStatus.State.allCases.flatMap { state in filter { $0.state == state } }
    }
}
