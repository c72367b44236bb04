import ArgumentParser
import StatusReport
import StatusUI

struct ScanCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "scan", abstract: "List the cached modules that are vulnerable or outdated.",
        discussion:
            "Needs a running node, but no network. Exits with status 1 if a module is vulnerable, and 69 if the node has no vulnerability database."
    )

    @Flag(help: "Print one JSON object.") var json = false
    @OptionGroup var location: NodeAddressOptions

    func run() async throws {
        let report = try await location.client().call(ScanResponder.report, ())
        if json {
            try Terminal.show(snakeCaseJSON: report)
        } else {
            Table.scan(report, in: .text).lines.forEach(Terminal.show)
            Terminal.show(report.summary)
        }
        if report.databaseModified == nil { throw ExitCode(69) }
        if report.vulnerableCount > 0 { throw ExitCode(1) }
    }
}
