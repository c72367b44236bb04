import ArgumentParser
import NodeConfig
import StatusReport

/// Prints the input of scripts/generate_reference.py. The format is not part of the released interface.
struct DumpReferenceCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "dump-reference",
        abstract: "Print the data for `make docs` as JSON.",
        discussion: "Reads a configuration from standard input, and describes the keys of its tables.",
        shouldDisplay: false)

    private struct Description: Encodable {
        struct Group: Encodable {
            let title: String
            let commands: [String]
        }

        let groups: [Group]
        let settings: [SettingNames]
        /// In the Prometheus text format.
        let metrics: String
    }

    func run() throws {
        var text = ""
        while let line = readLine(strippingNewline: false) { text += line }
        let description = Description(
            groups: CommandIndex.groups.map { group in
                .init(
                    title: group.title, commands: group.commands.compactMap { $0.configuration.commandName })
            },
            settings: try NodeConfiguration.parse(text, environment: ["HOME": "/"]).names,
            metrics: try Metrics.example().render())
        try Terminal.show(json: description)
    }
}
