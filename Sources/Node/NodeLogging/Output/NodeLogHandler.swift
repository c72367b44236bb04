import FoundationEssentials
import Logging
import NodeConfig
import Problems
import Synchronization

/// The destination and log level that all loggers of the process share.
package final class LogOutput: Sendable {
    /// The label of the access log, which would displace all other lines of `recent`.
    package static let accessLabel = "http"

    package let recent = RecentLog()
    package let problems = ProblemRegistry()
    private let writer: LineWriter
    private let format: Mutex<LogFormat>
    private let least: Mutex<Logger.Level>

    package init(format: LogFormat, level: Logger.Level, sink: any LineSink) {
        self.format = Mutex(format)
        least = Mutex(level)
        writer = LineWriter(name: "log", sink: sink)
    }

    /// Creates the configured output to standard error. It uses the journal format if standard error goes to
    /// the journal.
    package convenience init(_ settings: LogSettings, environment: [String: String]) {
        let format = Self.format(of: settings, environment: environment)
        self.init(
            format: format, level: settings.level.loggerLevel,
            sink: StandardErrorSink { lost in
                format.line(
                    time: Date(), level: .warning, label: "log", message: "log lines were dropped",
                    metadata: [("count", "\(lost)")])
            })
    }

    private static func format(of settings: LogSettings, environment: [String: String]) -> LogFormat {
        switch settings.format {
        case .json: LogFormat(.json)
        case .human: LogFormat(environment["JOURNAL_STREAM"] == nil ? .human : .journal)
        }
    }

    /// Applies the settings with which the node starts, which may differ from those at the start of the process.
    package func configure(_ settings: LogSettings) {
        let next = Self.format(of: settings, environment: ProcessInfo.processInfo.environment)
        format.withLock { $0 = next }
        level = settings.level.loggerLevel
    }

    /// The minimum level that is written. It may change while the node runs.
    package var level: Logger.Level {
        get { least.withLock { $0 } }
        set { least.withLock { $0 = newValue } }
    }

    package func logger(_ label: String) -> Logger {
        Logger(label: label) { NodeLogHandler(label: $0, output: self) }
    }

    fileprivate func write(_ event: LogEvent, label: String, metadata: Logger.Metadata) {
        if event.level == .critical, metadata[ProblemReporter.codeField] == nil {
            problems.raiseAlarm(Problem(.unclassifiedAlarm, ["reason": "\(event.message)"]))
        }
        let fields = metadata.sorted { $0.key < $1.key }.map { ($0.key, "\($0.value)") }
        writer.append(
            format.withLock { $0 }.line(
                time: Date(), level: event.level, label: label, message: "\(event.message)", metadata: fields)
        )
        if label != Self.accessLabel { keep(event.level, "\(event.message)", fields) }
    }

    /// Adds a message to `recent` only.
    package func keep(_ level: Logger.Level, _ message: String, _ fields: [(String, String)] = []) {
        let line = LogFormat(.human).line(
            time: Date(), level: level, label: "", message: message, metadata: fields)
        recent.append(line, persists: level >= .info)
    }

    /// Blocks until all logged lines are written. Do not call it on an event loop.
    package func flush() {
        writer.flush()
        recent.flush()
    }
}

/// Forwards each event to the node's `LogOutput`.
package struct NodeLogHandler: ProblemLogHandler {
    package let label: String
    package let output: LogOutput
    var own: Logger.Level?
    package var metadata: Logger.Metadata = [:]

    package var registry: ProblemRegistry { output.problems }

    /// The output's level, unless this logger was given one of its own.
    package var logLevel: Logger.Level {
        get { own ?? output.level }
        set { own = newValue }
    }

    package subscript(metadataKey key: String) -> Logger.Metadata.Value? {
        get { metadata[key] }
        set { metadata[key] = newValue }
    }

    package func log(event: LogEvent) {
        var fields = metadata
        if let more = event.metadata { fields.merge(more) { $1 } }
        output.write(event, label: label, metadata: fields)
    }
}

extension LogSettings.Level {
    package var loggerLevel: Logger.Level {
        switch self {
        case .debug: .debug
        case .info: .info
        case .notice: .notice
        case .warning: .warning
        case .error: .error
        }
    }
}
