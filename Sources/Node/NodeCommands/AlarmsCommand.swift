import ArgumentParser
import StatusReport
import StatusUI
import Support

struct AlarmsCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "alarms",
        abstract: "List the running node's alarms.",
        discussion: """
            An alarm records an event, such as a corrupt layer that was discarded, or the start of a critical \
            problem. The last 20 also appear on the status page and in `edgenode status` and `edgenode doctor` \
            until you clear them with --seen.

            EXAMPLES
              edgenode alarms
              edgenode alarms --seen
            """)

    @Flag(help: "Show the alarms, then clear them.") var seen = false
    @OptionGroup var options: ConfigurationOptions

    func run() async throws {
        let client = try options.loadForRunningNode().runningNode()
        let alarms = try await client.status().report.node.listedAlarms
        for alarm in alarms { Terminal.show("\(alarm)") }
        guard seen, let last = alarms.last else { return }
        try await client.call(AlarmRoutes.clear, last.time)
    }
}
