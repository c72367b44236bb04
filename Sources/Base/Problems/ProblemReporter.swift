import Logging

/// A log handler that belongs to a node, and so knows the node's registry.
package protocol ProblemLogHandler: LogHandler {
    var registry: ProblemRegistry { get }
}

extension Logger {
    /// The problems of the node that this logger belongs to. Outside a node, as in a command, they are only logged.
    package var problems: ProblemReporter {
        ProblemReporter(
            registry: (handler as? any ProblemLogHandler)?.registry ?? ProblemRegistry(), logger: self)
    }
}

/// Sets and clears the problems of a component, and logs the start and the end of each.
package struct ProblemReporter: Sendable {
    /// The field of a log line that has the problem's code.
    package static let codeField = "problem"

    let registry: ProblemRegistry
    let logger: Logger

    /// Replaces all problems of the source. A problem that was there before keeps its start time.
    package func set(_ problems: [Problem], for source: ProblemSource) {
        let (begun, ended) = registry.replace(problems, of: source)
        for problem in begun { log(problem) }
        for problem in ended {
            logger.info("a problem has ended", metadata: [Self.codeField: "\(problem.code)"])
        }
    }

    /// Sets the only problem of the source, or with nil clears it.
    package func set(_ problem: Problem?, for source: ProblemSource) {
        set(problem.map { [$0] } ?? [], for: source)
    }

    /// Derives the problems of the source whenever the registry is read, in place of an earlier probe.
    /// - Parameter probe: must be cheap, and must not read the registry.
    package func watch(_ source: ProblemSource, _ probe: @escaping @Sendable () async -> [Problem]) {
        registry.setProbe(
            { [weak registry, logger] in
                let problems = await probe()
                // A cancelled probe has observed nothing.
                guard let registry, !Task.isCancelled else { return }
                ProblemReporter(registry: registry, logger: logger).set(problems, for: source)
            }, for: source)
    }

    package var latestAlarm: ProblemRegistry.Alarm? { registry.latest.alarms.last }

    /// Raises an alarm for something that has happened and is over.
    package func record(_ event: Problem) { log(registry.raiseAlarm(event)) }

    private func log(_ problem: Problem) {
        let level: Logger.Level =
            switch problem.severity {
            case .warning: .warning
            case .error, .fatal: .error
            case .event, .critical: .critical
            }
        logger.log(level: level, "\(problem)", metadata: [Self.codeField: "\(problem.code)"])
    }
}
