import ArgumentParser
import FleetHeadOffice
import FoundationEssentials
import NodeCommands
import StatusReport
import Support

/// The options of all commands for the fleet.
struct FleetOptions: ParsableArguments {
    @Flag(help: "Print one JSON object.") var json = false
    @OptionGroup var location: NodeAddressOptions

    mutating func validate() throws { location.url = try location.url ?? location.options.loginURL() }

    /// Prints `value` if --json is set, and otherwise `lines`.
    func show(_ value: some Encodable, lines: @autoclosure () -> [String]) throws {
        if json { try Terminal.show(snakeCaseJSON: value) } else { lines().forEach(Terminal.show) }
    }
}

struct FleetCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "fleet", abstract: "Show the sites that report to this node.",
        subcommands: [Show.self, Forget.self, Recover.self, Approve.self, Reject.self],
        defaultSubcommand: Show.self)

    struct Show: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "show",
            abstract: "List the sites' problems, and each site with its state, traffic and active revisions.",
            discussion: "On a terminal, long lists are shortened. A pipe and --json get everything.")

        @OptionGroup var options: FleetOptions

        func run() async throws {
            let fleet = try await options.location.client().fleet()
            let none =
                "no site has reported; sites report to their parent, and to members with the cluster role rollout"
            var sites: [String] { fleet.sites.isEmpty ? [none] : FleetText.sites(fleet) }
            let others =
                FleetText.candidates(fleet.candidates ?? []) + FleetText.refused(fleet.refused ?? [])
                + FleetText.hiddenAwaited(fleet.hiddenAwaited)
            try options.show(fleet, lines: sites + others + FleetText.recovery(fleet.recovery))
        }
    }

    struct Forget: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "forget", abstract: "Remove a retired site or node from the list.",
            discussion:
                "A node that reports again is listed again, as a candidate if the site list lacks it. "
                + "Revoke a cluster member too. "
                + "An enrolled site stays listed until edgenode site remove. "
                + "A refused node is dismissed for good, and the name '*' dismisses all of them.")

        @Argument(help: "A site's name, or a node's name or key.") var name: String
        @OptionGroup var options: FleetOptions

        func run() async throws {
            let reply = try await options.location.client().call(FleetRoutes.forget, name)
            try options.show(reply, lines: ["forgot \(pluralize(reply.nodes, "node"))"])
        }
    }
}
