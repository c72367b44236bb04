import ArgumentParser
import NodeConfig
import NodeRuntime
import Problems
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

        /// The wording has each fact's name in capitals.
        struct Code: Encodable {
            let name: String
            let severity: Problem.Severity
            let summary: String
            let text: String
            let remedy: String
            let siteRemedy: String?

            init(_ code: ProblemCode) {
                name = code.name
                severity = code.severity
                summary = code.summary
                text = code.text.filled(with: [:])
                remedy = code.remedy.filled(with: [:])
                siteRemedy = code.siteRemedy?.filled(with: [:])
            }
        }

        struct Section: Encodable {
            let title: String
            let codes: [Code]
        }

        let groups: [Group]
        let settings: [SettingNames]
        /// In the Prometheus text format.
        let metrics: String
        let problems: [Section]
    }

    func run() throws {
        var text = ""
        while let line = readLine(strippingNewline: false) { text += line }
        let description = Description(
            groups: CommandIndex.groups.map { group in
                .init(
                    title: group.title,
                    commands: group.entries.map(\.command).compactMap { $0.configuration.commandName })
            },
            settings: try NodeConfiguration.parse(text, environment: ["HOME": "/"]).names,
            metrics: try Metrics.example(adding: Features.all.flatMap { try $0.exampleMetrics() }).render(),
            problems: ProblemCatalog.sections.map {
                .init(title: $0.title, codes: $0.codes.map(Description.Code.init))
            })
        try Terminal.show(json: description)
    }
}
