import ArgumentParser
import FleetHeadOffice
import FleetPages  // keep
import NodeCommands
import NodeConfig
import Prefetch
import StatusReport
import Support
import Warming

struct RolloutCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "rollout", abstract: "Send images and modules to sites, and keep them there.",
        discussion: """
            EXAMPLES
              edgenode rollout create till --from k8s/ --from go.mod --to 'shop-*' --window 22:00-06:00
              edgenode rollout status till
              edgenode rollout wait till --at-least 95%
            """,
        subcommands: [
            RolloutCreateCommand.self, Status.self, RolloutWaitCommand.self, RolloutRunCommand.self,
            List.self, History.self, Show.self,
            Promote.self, Rollback.self,
            Remove.self,
        ])

    static func show(_ change: RolloutChange, _ options: FleetOptions, _ text: String) throws {
        for note in change.notes { Terminal.printError("note: \(note)") }
        let content = change.details.map(RevisionText.content) ?? []
        let nodes = [("followed", change.followed ?? []), ("not followed", change.notFollowed ?? [])]
        let followers = nodes.filter { !$1.isEmpty }.map { "\($0): \($1.joined(separator: ", "))" }
        try options.show(change, lines: [text] + followers + content + RevisionText.changes(change.diff))
    }

    struct Precondition: ParsableArguments {
        @Option(
            help: ArgumentHelp(
                "Fail unless this is the newest revision; 0 for a new rollout.", valueName: "number"))
        var ifRevision: Int?
    }

    static func unknown(_ name: String) -> CommandFailure {
        CommandFailure(.usage, "this node has no rollout named \(name); see edgenode rollout list")
    }

    struct Status: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "status", abstract: "Show each site's progress with a rollout.",
            discussion: "At a site, shows that node's own progress.")

        @Argument(help: "The rollout's name.") var name: String
        @OptionGroup var options: FleetOptions

        func run() async throws {
            guard let view = try await RolloutView(name, at: options.location.client()) else {
                throw unknown(name)
            }
            try view.show(options)
        }
    }

    struct List: AsyncParsableCommand {
        static let configuration = CommandConfiguration(commandName: "list", abstract: "List the rollouts.")

        @OptionGroup var options: FleetOptions

        func run() async throws {
            let client = try options.location.client()
            let rollouts = try await client.fleet().rollouts
            if options.json { return try Terminal.show(snakeCaseJSON: ["rollouts": rollouts]) }
            guard rollouts.isEmpty else { return FleetText.rollouts(rollouts).forEach(Terminal.show) }
            let own = try await client.status().report.node.siteProgress?.rollouts ?? [:]
            for (name, progress) in own.sorted(by: { $0.key < $1.key }) {
                Terminal.show(progress.line(of: name, time: WarmProgress.time))
            }
        }
    }

    struct Promote: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "promote", abstract: "Let all sites proceed without waiting for the canaries.")

        @Argument(help: "The rollout's name.") var name: String
        @OptionGroup var condition: Precondition
        @OptionGroup var options: FleetOptions

        func run() async throws {
            let change = try await options.location.client().changeRollout(
                RolloutRoutes.promote, RolloutRequest(name, (), ifRevision: condition.ifRevision))
            try show(change, options, "\(name), revision \(change.revision), goes to all of its sites")
        }
    }

    struct Rollback: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "rollback", abstract: "Return to the last good release.",
            discussion: """
                At the head office, creates a revision with the earlier content for all sites. \
                At a site, switches that site's nodes back at once, without the WAN, until other content arrives. \
                Repeating the command changes nothing.
                """)

        @Argument(help: "The rollout's name.") var name: String
        @Option(help: "The revision to return to. At a site, the newest one undoes the rollback.")
        var revision: Int?
        @OptionGroup var condition: Precondition
        @OptionGroup var options: FleetOptions

        func run() async throws {
            let change = try await options.location.client().changeRollout(
                RolloutRoutes.rollBack, RolloutRequest(name, revision, ifRevision: condition.ifRevision))
            let content =
                change.details?.restores.map { "the content of revision \($0)" } ?? "the earlier content"
            let text =
                if change.local {
                    "\(name): revision \(change.revision) is \(change.changed ? "" : "already ")active on this node"
                } else if change.changed {
                    "created revision \(change.revision) of \(name) with \(content)"
                } else { "\(name) is already rolled back: revision \(change.revision) has \(content)" }
            try show(change, options, text)
        }
    }

    struct Remove: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "remove",
            abstract: "End a rollout. Its content stays cached at the sites, but is no longer pinned.")

        @Argument(help: "The rollout's name.") var name: String
        @OptionGroup var options: FleetOptions

        func run() async throws {
            let change = try await options.location.client().call(
                RolloutRoutes.remove, RolloutRequest(name, ()))
            try show(change, options, "removed \(name)")
        }
    }
}
