import HTTPFront
import Logging

/// Writes finished requests to the log.
struct AccessLog: Sendable {
    let logger: Logger

    func write(_ record: AccessRecord) {
        logger.info(
            "request",
            metadata: [
                "id": "\(record.id)", "client": "\(record.client?.ipAddress ?? "unknown")",
                "request": "\(record.method.name) \(record.target)", "status": "\(record.status)",
                "bytes": "\(record.bytes)", "took": "\(record.duration)",
                "from": "\(record.servedFrom?.label ?? "none")", "outcome": "\(record.outcome.rawValue)",
                "agent": "\(record.userAgent ?? "")",
            ])
    }
}
