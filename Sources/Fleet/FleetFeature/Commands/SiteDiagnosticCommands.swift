import ArgumentParser
import FleetHeadOffice
import FleetModel
import NodeConfig
import StatusModel
import Support

struct SiteDoctorCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "doctor", abstract: "Run the checks of `edgenode doctor` on the nodes of a site.",
        discussion: "Exits with 1 if a node does not answer, or if any check is marked PROBLEM.")

    @OptionGroup var target: SiteDiagnosticOptions
    @Flag(help: "Skip the upstream checks.") var offline = false

    func run() async throws {
        var query = DiagnosticQuery(.doctor, site: target.name)
        query.offline = offline ? true : nil
        try await target.ask(query)
    }
}

struct SiteLogsCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "logs", abstract: "Show the recent log lines of the nodes of a site.",
        discussion: """
            Times are in UTC, by the node's clock. Exits with 1 if a node does not answer.

            EXAMPLES
              sudo edgenode site logs shop-oslo
              sudo edgenode site logs shop-oslo --node oslo-2 --level warning --since 2h
            """)

    @OptionGroup var target: SiteDiagnosticOptions
    @Option(help: ArgumentHelp("The maximum number of lines from each node.", valueName: "count"))
    var lines = DiagnosticQuery.defaultLines
    @Option(help: ArgumentHelp("Show only lines of at most this age, such as 30m.", valueName: "duration"))
    var since: String?
    @Option(
        help: ArgumentHelp("The minimum level: debug, info, notice, warning or error.", valueName: "level"))
    var level: String?

    func run() async throws {
        var query = DiagnosticQuery(.logs, site: target.name)
        query.lines = lines
        if let since {
            query.sinceSeconds = Int(try DurationText.parse(since, option: "--since").components.seconds)
        }
        query.level = level.flatMap { LogLine.Level(rawValue: $0) }
        guard level == nil || query.level != nil else {
            throw CommandFailure(.usage, "--level: expected debug, info, notice, warning or error")
        }
        try await target.ask(query)
    }
}

struct SiteAlarmsCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "alarms", abstract: "List or clear the alarms of the nodes of a site.",
        discussion: """
            Times are in UTC, by the node's clock. Exits with 1 if a node does not answer.

            EXAMPLES
              sudo edgenode site alarms shop-oslo
              sudo edgenode site alarms shop-oslo --seen
            """)

    @OptionGroup var target: SiteDiagnosticOptions
    @Flag(help: "Show the alarms, then clear them.") var seen = false

    func run() async throws {
        let listed = try await target.answers(to: DiagnosticQuery(.alarms, site: target.name))
        try target.show(listed, of: .alarms)
        var answers = listed.nodes
        for node in listed.nodes where seen {
            guard let latest = node.lines?.map(\.time).max() else { continue }
            var query = DiagnosticQuery(.alarms, site: target.name)
            query.node = node.key
            query.seenUntil = latest
            answers += try await target.answers(to: query).nodes
        }
        try SiteDiagnosticOptions.check(answers)
    }
}

struct SiteDiagnosticOptions: ParsableArguments {
    @Argument(help: "The site's name.") var name: String
    @Option(help: ArgumentHelp("Ask only the node or client node with this name or key.", valueName: "node"))
    var node: String?
    @OptionGroup var options: FleetOptions

    /// Prints the answers.
    /// - Throws: `CommandFailure.incomplete` if a node has not answered, or has found a problem.
    func ask(_ query: DiagnosticQuery) async throws {
        let diagnosis = try await answers(to: query)
        try show(diagnosis, of: query.verb)
        try Self.check(diagnosis.nodes)
    }

    func answers(to query: DiagnosticQuery) async throws -> SiteDiagnosis {
        var query = query
        query.node = query.node ?? node
        try query.validate()
        return try await options.location.client().call(DiagnosticRoutes.ask, query)
    }

    func show(_ diagnosis: SiteDiagnosis, of verb: DiagnosticQuery.Verb) throws {
        let lines = diagnosis.nodes.map { Self.lines(of: $0, verb) }.joined(separator: [""])
        try options.show(diagnosis, lines: lines.map(TerminalText.line))
    }

    /// - Throws: `CommandFailure.incomplete` if a node has not answered, or has found a problem.
    static func check(_ nodes: [SiteDiagnosis.Node]) throws {
        let silent = nodes.filter { $0.state != .answered }.map { TerminalText.line($0.name) }
        let problems = nodes.flatMap { $0.findings ?? [] }.count { $0.verdict == .bad }
        var reasons = silent.isEmpty ? [] : ["no answer from \(silent.joined(separator: ", "))"]
        if problems > 0 { reasons.append("\(pluralize(problems, "problem")) found") }
        guard reasons.isEmpty else { throw CommandFailure(.incomplete, reasons.joined(separator: "; ")) }
    }

    /// The answer is indented, so that a node cannot forge the heading of another.
    private static func lines(of node: SiteDiagnosis.Node, _ verb: DiagnosticQuery.Verb) -> [String] {
        guard node.state == .answered else {
            return ["\(node.name): \(node.state.rawValue): \(node.detail ?? "")"]
        }
        var body = Finding.lines(node.findings ?? [])
        if node.truncated == true { body.append("(older lines exceed the size limit)") }
        for line in node.lines ?? [] {
            let level = verb == .alarms ? "" : "\(line.level.rawValue.padded(to: 7)) "
            body.append("\(line.time) \(level)\(line.message)")
        }
        if body.isEmpty { body = [verb == .alarms ? "(no alarms)" : "(no matching lines)"] }
        return ["\(node.name):"] + body.map { "  " + $0 }
    }
}
