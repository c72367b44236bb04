import ArgumentParser
import NodeCommands
import Selectors
import Support

struct UndeleteCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "undelete",
        abstract: "Restore hosted images and modules that were deleted in the last seven days.",
        discussion: """
            Undoes `edgenode rm`, a client's deletion or retention, on all nodes. An image returns with its \
            platforms and signatures. A repository or a module without a version means all of its deleted names. \
            Without a name, the command lists what can be restored.

            EXAMPLES
              edgenode undelete
              edgenode undelete site/team/app:1.4
              edgenode undelete corp.example/lib@v1.2.0
            """)

    @Argument(help: "A repository, tag, digest, module or module@version.") var name: String?
    @Flag(help: "Show what would be restored, without restoring it.") var dryRun = false
    @Flag(help: "Print the result as JSON.") var json = false
    @OptionGroup var options: ConfigurationOptions

    func run() async throws {
        let configuration = try options.load().configuration
        let parser = try PinPattern(configuration)
        let request = UndeleteRequest(
            name: name.map { parser.withoutHost(TextDecoding.word($0)) }, isDryRun: dryRun || name == nil)
        let report = try await StoreAccess.withHostedStore(configuration) {
            try await $0.undelete(request)
        }
        if json {
            try Terminal.show(json: report)
        } else {
            for name in report.restored {
                Terminal.show("\(request.isDryRun ? "can restore" : "restored") \(name)")
            }
            for warning in report.warnings { Terminal.printError("edgenode: warning: \(warning)") }
            if name == nil, report.restored.isEmpty { Terminal.show("no deleted content can be restored") }
        }
        guard let name else { return }
        guard report.failed.isEmpty else {
            throw CommandFailure(.incomplete, report.failed.joined(separator: "\n"))
        }
        guard !report.restored.isEmpty else {
            throw CommandFailure(
                .incomplete, "\(name) is not a deleted name; list the deleted names with `edgenode undelete`")
        }
    }
}
