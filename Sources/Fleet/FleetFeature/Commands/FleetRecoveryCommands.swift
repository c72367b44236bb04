import ArgumentParser
import FleetHeadOffice
import FleetModel
import NodeCommands
import Support

/// The commands for a head office that has lost changes (docs/fleet/backup.md).
extension FleetCommand {
    struct Recover: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "recover", abstract: "Let sites return what this head office has lost.",
            discussion: """
                Run this after you revert the machine to a snapshot; edgenode restore does it by itself. For \
                \(RecoveryWindow.days) days, this node then accepts the nodes that joined since. Their settings, \
                rollouts and removals wait for edgenode fleet approve. Anyone with a backup of the head office can \
                enroll a node in that time, so close recovery once all sites have reported.
                """)

        @Flag(help: "End recovery now. The changes that wait for a decision stay.") var close = false
        @OptionGroup var options: FleetOptions

        func run() async throws {
            let reply = try await options.location.client().call(
                RecoveryRoutes.change, RecoveryRequest(close ? .close : .open))
            let opened =
                "recovery is open for \(RecoveryWindow.days) days; edgenode fleet lists what the sites return"
            try options.show(reply, lines: [close ? "recovery is closed" : opened])
            for note in reply.notes { Terminal.printError("note: \(note)") }
        }
    }

    struct Approve: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "approve",
            abstract: "Apply returned settings and rollouts, and confirm returned removals.")

        @OptionGroup var selection: ChangeSelection

        func run() async throws { try await selection.decide(.approve, verb: "approved") }
    }

    struct Reject: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "reject", abstract: "Discard returned settings and rollouts, and lift suspensions.",
            discussion:
                "Sites lose a rejected setting. They keep a rejected rollout until you create or remove it again."
        )

        @OptionGroup var selection: ChangeSelection

        func run() async throws { try await selection.decide(.reject, verb: "rejected") }
    }

    struct ChangeSelection: ParsableArguments {
        @Argument(help: ArgumentHelp("The IDs of changes that edgenode fleet lists.", valueName: "id"))
        var ids: [String] = []
        @Flag(help: "Select all changes that wait for a decision.") var all = false
        @OptionGroup var options: FleetOptions

        func validate() throws {
            guard all == ids.isEmpty else {
                throw ValidationError("specify either IDs from edgenode fleet or --all")
            }
        }

        func decide(_ action: RecoveryRequest.Action, verb: String) async throws {
            let client = try options.location.client()
            var selected = ids
            if all { selected = try await client.fleet().recovery?.pending.map(\.id) ?? [] }
            var result = RecoveryRequest.Reply()
            for start in stride(from: 0, to: selected.count, by: RecoveryRequest.idLimit) {
                let batch = Array(selected[start...].prefix(RecoveryRequest.idLimit))
                let reply = try await client.call(RecoveryRoutes.change, RecoveryRequest(action, ids: batch))
                result.secondsLeft = reply.secondsLeft
                result.decided += reply.decided
                result.notes = Set(result.notes + reply.notes).sorted()
            }
            let lines = result.decided.map { "\(verb) \($0.id): \(TerminalText.line($0.description))" }
            try options.show(result, lines: lines.isEmpty ? ["nothing changed"] : lines)
            for note in result.notes { Terminal.printError("note: \(note)") }
        }
    }
}
