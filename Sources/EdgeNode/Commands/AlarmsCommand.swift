import ArgumentParser
import StatusUI
import Support

struct AlarmsCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "alarms",
        abstract: "List the running node's alarms.",
        discussion: """
            Alarms are the last 20 critical messages in the node's log. They also appear on the status page \
            and in `edgenode status` and `edgenode doctor` until you clear them with --seen.

            EXAMPLES
              edgenode alarms
              edgenode alarms --seen
            """)

    @Flag(help: "Show the alarms, then clear them.") var seen = false
    @OptionGroup var options: ConfigurationOptions

    func run() async throws {
        let client = try options.loadForRunningNode().runningNode()
        let alarms = try await client.status().report.node.alarms
        for alarm in alarms { Terminal.show(alarm) }
        guard seen, let last = alarms.last else { return }
        // Each alarm starts with its timestamp.
        let answer = try await client.get(
            "\(AlarmAcknowledgementResponder.path)?until=\(last.prefix { $0 != " " })", method: .delete)
        guard answer.status == 303 else { throw CommandFailure(.unavailable, answer.text) }
    }
}
