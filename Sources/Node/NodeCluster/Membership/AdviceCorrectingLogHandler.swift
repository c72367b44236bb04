import Logging
import NodeConfig

/// Passes gossip's log lines on with the advice that suits the cluster's mode, which gossip does not know.
struct AdviceCorrectingLogHandler: LogHandler {
    private var base: any LogHandler
    private let mode: NodeMode.Cluster

    static func wrapping(_ logger: Logger, for mode: NodeMode.Cluster) -> Logger {
        Logger(label: logger.label) { _ in AdviceCorrectingLogHandler(base: logger.handler, mode: mode) }
    }

    var logLevel: Logger.Level {
        get { base.logLevel }
        set { base.logLevel = newValue }
    }

    var metadata: Logger.Metadata {
        get { base.metadata }
        set { base.metadata = newValue }
    }

    subscript(metadataKey key: String) -> Logger.Metadata.Value? {
        get { base[metadataKey: key] }
        set { base[metadataKey: key] = newValue }
    }

    func log(event: LogEvent) {
        var event = event
        event.message = "\(mode.correctingAdvice(in: event.message.description))"
        base.log(event: event)
    }
}
