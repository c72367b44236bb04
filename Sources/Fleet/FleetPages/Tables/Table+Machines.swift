import FleetModel
import Problems
import StatusUI

extension Table {
    /// The machines of a site or the client nodes of a cluster, with a column for each rollout.
    package static func machines(_ list: MachineList, in form: Form) -> Table {
        typealias MachineColumn = Column<MachineList.Machine>
        let hasNodes = list.machines.contains { $0.kind == .node }
        var columns = [MachineColumn.plain(hasNodes ? "machine" : "client node") { $0.name }]
        if hasNodes { columns.append(.plain("kind") { $0.kind.rawValue }) }
        columns += [
            MachineColumn("state") { Cell(stateOf: $0) },
            MachineColumn("last seen") { Cell(age: $0.lastSeenSeconds, in: form) },
            MachineColumn.plain("edgenode") { $0.version ?? "unknown" },
        ]
        if list.machines.contains(where: { $0.kind == .client }) {
            columns.append(.plain("reports to") { $0.reportsTo ?? "-" })
        }
        columns += list.rolloutNames.map { name in
            MachineColumn(name, text: name) { Cell(release: $0.releases[name]) }
        }
        columns.append(MachineColumn("key", only: .page) { Cell($0.key) })
        return Table(list.machines, id: "machines", in: form, columns)
    }
}

extension Table.Cell {
    fileprivate init(stateOf machine: MachineList.Machine) {
        let hasErrors = machine.activeProblems?.contains { $0.severity >= .error } == true
        let tone: Table.Tone =
            switch machine.state {
            case .offline: .bad
            case .unknown, .off: .soft
            case .on: hasErrors ? .warn : .good
            }
        let rank = MachineList.Machine.State.allCases.firstIndex(of: machine.state) ?? 0
        self.init(machine.state.rawValue, tone: tone, number: Int64(rank))
    }

    fileprivate init(release: MachineList.Release?) {
        self.init(
            release?.label ?? "-", tone: release?.run.map { Table.Tone($0) },
            number: Int64(release?.revision ?? 0))
    }
}

extension MachineList {
    /// The problems of the client nodes, each after the name of its machine.
    package var problemLines: [String] {
        machines.flatMap { machine in
            (machine.activeProblems ?? []).map { SiteProblem($0, node: machine.name).line }
        }
    }

    /// Nil if the list is complete.
    package var incompleteNotice: String? {
        incomplete.map { "Client nodes that report to \($0.abbreviatedList(limit: 5)) may be missing." }
    }
}
