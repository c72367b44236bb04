import ArgumentParser
import Glibc
import NodeConfig
import Prefetch
import StatusReport
import StatusUI
import Support
import Warming

struct TopCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "top",
        abstract:
            "Show live traffic, downloads and peer transfers of the running node.",
        discussion: """
            Refreshes the display until you press Ctrl-C. If the output is not a terminal, prints one \
            report after another.

            EXAMPLES
              edgenode top
              edgenode top --interval 10 --count 6 >report
            """)

    @Option(help: ArgumentHelp("The number of seconds between updates.", valueName: "seconds"))
    var interval = 2.0
    @Option(help: ArgumentHelp("Exit after this many updates.", valueName: "number"))
    var count: Int?
    @OptionGroup var location: NodeAddressOptions

    func validate() throws {
        guard interval >= 0.2, interval <= 3600 else {
            throw ValidationError("--interval must be between 0.2 and 3600 seconds")
        }
        guard count ?? 1 > 0 else { throw ValidationError("--count must be at least 1") }
    }

    func run() async throws {
        let client = try location.client()
        let isTerminal = isatty(STDOUT_FILENO) == 1
        var last: (report: NodeStatusReport, at: ContinuousClock.Instant)?
        var left = count ?? Int.max
        while true {
            let now = ContinuousClock.now
            let report = try await client.status().report
            let lines = TopTable.lines(
                report, before: last?.report, seconds: last.map { (now - $0.at) / .seconds(1) }
            ).map(TerminalText.line)
            // Move the cursor home, clear the rest of each line, then clear everything below.
            let text =
                isTerminal
                ? "\u{1b}[H" + lines.map { $0 + "\u{1b}[K" }.joined(separator: "\n") + "\n\u{1b}[J"
                : lines.joined(separator: "\n") + "\n"
            let isRead = Terminal.show(bytes: Array((text + "\n").utf8))
            last = (report, now)
            left -= 1
            guard isRead, left > 0 else { return }
            try await Task.sleep(for: .seconds(interval))
        }
    }
}

/// Formats two successive status reports as a table of totals and rates.
enum TopTable {
    /// - Parameters:
    ///   - before: the previous report, or nil for the first one, which has no rates.
    ///   - seconds: the time between the two reports.
    static func lines(_ report: NodeStatusReport, before: NodeStatusReport?, seconds: Double?)
        -> [String]
    {
        let node = report.node
        let traffic = report.traffic
        let baseline = before.flatMap { RateBaseline($0, secondsBefore: seconds ?? 0, report) }
        var lines = [
            "edgenode \(node.version), up \(DurationText.text(.seconds(node.uptimeSeconds)))"
                + (node.notReadyBecause.map { ", NOT READY: \($0)" } ?? ""),
            "\(pluralize(traffic.connections, "connection")), \(pluralize(traffic.requestsInFlight, "request")), hit rate "
                + (traffic.hitRate.map { "\(($0 * 1000).rounded() / 10) %" } ?? "-")
                + ", saved \(ByteSize.rounded(Int64(traffic.bytesSaved)))",
            "store \(StatusTable.store(of: node))",
        ]
        if let words = traffic.lineWords(ByteSize.rounded) {
            let limit = traffic.lineLimit.map { " (limit \(ByteRate.text(Int64($0))))" } ?? ""
            func count(_ traffic: Traffic) -> Int { traffic.linkBytes ?? traffic.lineBytes ?? 0 }
            let pace =
                baseline.flatMap { $0.byteRate(count(traffic), count($0.report.traffic), in: .text) } ?? "-"
            lines.insert("\(node.linkName) traffic \(words), now \(pace)\(limit)", at: 2)
        }
        lines += Table.responses(traffic, since: baseline, in: .text).paragraph
        lines += Table.peers(node.peers ?? [], since: baseline, in: .text).paragraph
        lines += Table.downloads(node.inFlight, since: baseline, in: .text).paragraph
        let warming = (node.warming ?? []).filter { $0.progress != nil }
        if !warming.isEmpty {
            lines += [""]
            lines += warming.map {
                "warming \($0.name): \($0.words(size: ByteSize.rounded, time: WarmProgress.time))"
            }
        }
        let down = node.upstreams.filter { !$0.isHealthy }
        if !down.isEmpty { lines += [""] + down.map { "upstream DOWN  \($0.configuredURL) \($0.detail)" } }
        let problems = node.problemRows.map { label, text in "\(label)  \(text)" }
        if !problems.isEmpty { lines += [""] + problems }
        return lines
    }
}
