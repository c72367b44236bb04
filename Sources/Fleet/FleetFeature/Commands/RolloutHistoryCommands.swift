import ArgumentParser
import FleetHeadOffice
import FleetModel
import NodeConfig
import Support

extension RolloutCommand {
    struct History: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "history",
            abstract: "List the revisions of a rollout, with their authors and outcomes.")

        @Argument(help: "The rollout's name.") var name: String
        @OptionGroup var options: FleetOptions

        func run() async throws {
            let history = try await options.location.client().call(RolloutRoutes.history, name)
            try options.show(history, lines: RevisionText.history(history))
        }
    }

    struct Show: AsyncParsableCommand {
        private struct Output: Encodable {
            let name: String
            let details: RolloutHistory.Revision
            let diff: RolloutDiff?
        }

        static let configuration = CommandConfiguration(
            commandName: "show", abstract: "Show the content of a revision, and what it changed.")

        @Argument(help: "The rollout's name.") var name: String
        @Option(help: "The revision. Defaults to the newest.") var revision: Int?
        @OptionGroup var options: FleetOptions

        func run() async throws {
            let history = try await options.location.client().call(RolloutRoutes.history, name)
            guard let found = history.revisions.last(where: { revision == nil || $0.revision == revision })
            else {
                throw CommandFailure(
                    .usage, "\(name) has no such revision; see edgenode rollout history \(name)")
            }
            let diff = history.diff(of: found)
            try options.show(
                Output(name: name, details: found, diff: diff),
                lines: RevisionText.details(name, found) + RevisionText.changes(diff))
        }
    }
}
