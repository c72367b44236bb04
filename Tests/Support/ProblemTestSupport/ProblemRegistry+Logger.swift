import Logging
import Problems

extension ProblemRegistry {
    /// A logger whose problems go to this registry, and whose lines go nowhere.
    package var logger: Logger { Logger(label: "test") { _ in SilentHandler(registry: self) } }

    /// The codes of the present problems, the most severe first.
    package func codes() async -> [String] { await snapshot().problems.map(\.code) }
}

private struct SilentHandler: ProblemLogHandler {
    let registry: ProblemRegistry
    var metadata: Logger.Metadata = [:]
    var logLevel = Logger.Level.critical

    subscript(metadataKey key: String) -> Logger.Metadata.Value? {
        get { metadata[key] }
        set { metadata[key] = newValue }
    }

    func log(event: LogEvent) {}
}
