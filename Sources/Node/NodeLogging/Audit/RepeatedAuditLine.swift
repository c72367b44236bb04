import FoundationEssentials
import PullThrough
import Synchronization

/// The cached line of a recurring audit event. Only the timestamp is rewritten, unless the client changes.
final class RepeatedAuditLine: Sendable {
    private struct State {
        var event: AuditEvent
        var line: [UInt8]
        /// The timestamp in `line`, in milliseconds since 1970.
        var milliseconds: Int64 = 0
    }
    private let state: Mutex<State>

    /// The offset at which `FileAuditLog.line` writes the fixed-length timestamp.
    private static let timeStart = #"{"time":""#.utf8.count

    init(_ event: AuditEvent) {
        state = Mutex(State(event: event, line: FileAuditLog.line(event, at: Date(timeIntervalSince1970: 0))))
    }

    func append(to writer: LineWriter, for client: String?) {
        let now = Date()
        let milliseconds = Int64((now.timeIntervalSince1970 * 1000).rounded(.down))
        state.withLock { state in
            if state.event.client != client {
                state.event.client = client
                state.line = FileAuditLog.line(state.event, at: now)
                state.milliseconds = milliseconds
            } else if state.milliseconds != milliseconds {
                state.line.replaceSubrange(
                    Self.timeStart..<Self.timeStart + Timestamp.length, with: Timestamp.text(now).utf8)
                state.milliseconds = milliseconds
            }
            writer.append(state.line)
        }
    }
}
