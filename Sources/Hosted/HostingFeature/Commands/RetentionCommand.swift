import ArgumentParser
import NodeCommands
import NodeConfig
import Support

struct RetentionCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "retention",
        abstract: "Apply the retention rules of hosted registries now.",
        discussion: """
            Lists each deleted tag and manifest with the reason. A running node applies the rules every hour \
            and at `edgenode gc`. Deletions take effect on all nodes that replicate the registry, and \
            `edgenode undelete` undoes them. A run that would delete most of a repository waits for --yes.

            EXAMPLES
              edgenode retention --dry-run
              edgenode retention --forget old-node
            """)

    @Flag(help: "Show what would be deleted, without deleting it.") var dryRun = false
    @Flag(
        help:
            "Confirm deletions of most of a repository. With --forget, also release the holds of an unreachable node."
    ) var yes = false
    @Flag(help: "Print the result as JSON.") var json = false
    @Option(
        help: ArgumentHelp(
            "Stop waiting for a node or site that was removed permanently, instead of applying the rules.",
            valueName: "node"
        ))
    var forget: String?
    @OptionGroup var options: ConfigurationOptions

    func validate() throws {
        if forget != nil, dryRun || json {
            throw ValidationError("--forget cannot be combined with --dry-run or --json")
        }
    }

    func run() async throws {
        let request = RetentionRequest(isDryRun: dryRun, forget: forget, isConfirmed: yes)
        let report = try await StoreAccess.withHostedStore(try options.load().configuration) {
            try await $0.applyRetention(request)
        }
        if let forget {
            return Terminal.show(
                "retention on this node ignores the pulls and settings of \(forget) until it returns")
        }
        if json {
            try Terminal.show(json: report)
        } else {
            let verb = dryRun ? "would delete" : "deleted"
            for entry in report.deleted { Terminal.show("\(verb) \(entry.name): \(entry.reason)") }
            let unlisted = report.tags + report.manifests - report.deleted.count
            if unlisted > 0 { Terminal.show("... and \(unlisted) more") }
            Terminal.show("\(verb) \(report.totals)")
            for entry in report.unconfirmed ?? [] {
                Terminal.show("\(entry.name) needs confirmation: \(entry.reason)")
            }
        }
        guard report.skipped.isEmpty else {
            throw CommandFailure(.incomplete, report.warnings.joined(separator: "\n"))
        }
    }
}
