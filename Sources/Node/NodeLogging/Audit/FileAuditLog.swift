import FoundationEssentials
import Logging
import PullThrough
import Support

/// Writes each audit event as one JSON line to a rotating file, on a dedicated thread.
package final class FileAuditLog: AuditLog {
    private let writer: LineWriter

    /// - Parameters:
    ///   - limit: the maximum number of queued events. Further events are dropped, and their count is written
    ///     to the file.
    ///   - mayWait: tolerates a file that cannot be opened. Events are dropped until it can be, and the
    ///     failure is logged.
    /// - Throws: `RotatingFileError` if the file cannot be opened.
    package init(
        path: String, maximum: Int64, keep: Int, limit: Int = 65_536, mayWait: Bool = false, logger: Logger
    ) throws(RotatingFileError) {
        let file = try RotatingFile(path: path, maximum: maximum, keep: keep, mayWait: mayWait)
        writer = LineWriter(
            name: "audit", limit: limit, gather: .milliseconds(20), sink: AuditSink(file, logger: logger))
    }

    package func record(_ event: AuditEvent) { writer.append(Self.line(event, at: Date())) }

    package func recorder(of event: AuditEvent) -> @Sendable (_ client: String?) -> Void {
        let line = RepeatedAuditLine(event)
        return { [writer] client in line.append(to: writer, for: client) }
    }

    /// Blocks until all recorded events are written. Do not call it on an event loop.
    package func flush() { writer.flush() }

    /// Writes the queued events. Later events are dropped.
    package func close() { writer.close() }

    package static func line(_ event: AuditEvent, at time: Date) -> [UInt8] {
        var object = JSONLine()
        object.add("time", Timestamp.text(time))
        object.add("action", event.action.rawValue)
        object.add("subject", event.subject)
        if let client = event.client { object.add("client", client) }
        if let reason = event.reason { object.add("reason", reason) }
        if let origin = event.origin { object.add("origin", origin) }
        if let digest = event.digest { object.add("digest", digest) }
        return object.line()
    }
}

private final class AuditSink: LineSink, @unchecked Sendable {
    // Sendable: only `write` uses the file, and the line writer calls it on a single thread.
    private var file: RotatingFile
    private let logger: Logger
    private var isFailing = false

    init(_ file: consuming RotatingFile, logger: Logger) {
        self.file = file
        self.logger = logger
    }

    func write(_ lines: [UInt8], lost: Int) {
        do {
            try file.append(lines)
            if lost > 0 {
                var note = JSONLine()
                note.add("time", Timestamp.text(Date()))
                note.add("action", "lost")
                note.add("count", Int64(lost))
                try file.append(note.line())
            }
            if isFailing { logger.notice("audit log writes have resumed") }
            isFailing = false
        } catch {
            // Log a full disk once, not for each event.
            if !isFailing {
                logger.error(
                    "failed to write the audit log; events are being dropped",
                    metadata: ["reason": "\(error)"])
            }
            isFailing = true
        }
    }
}
