import Support

/// How far one node has read another node's log.
package struct LogCursor: Hashable, Sendable {
    /// The run of the other node that appended the entry at `end`.
    package var run: UInt64 = 0
    package var position: UInt64 = 0
    /// The last position of the log when it was read. It is greater than `position` if there were more pages.
    package var end: UInt64 = 0
    /// A hash of the tables of both nodes. Records outside of them were skipped, so a change restarts the reading.
    package var scope: UInt64 = 0

    package init() {}

    init(from reader: inout WireReader) throws(WireError) {
        (run, position) = (try reader.read(), try reader.readNumber(limit: 1 << 62))
        (end, scope) = (try reader.readNumber(limit: 1 << 62), try reader.read())
    }

    func write(to writer: inout WireWriter) {
        writer.write(run)
        writer.writeNumber(position)
        writer.writeNumber(end)
        writer.write(scope)
    }
}

/// One entry of the hosted log (Sources/ChunkStore/store-format.md).
package enum LogEntry: Hashable, Sendable {
    /// The records after position `start` were appended by the run of the node with this random ID.
    case run(id: UInt64, start: UInt64)
    case record(HostedRecord, position: UInt64)
    case cursor(peer: String, LogCursor)
    /// A blob was uploaded and waits for its manifest. Uploads are not sent to other nodes.
    case upload(repository: String, HostedBlob, time: Int64)
    case uploadEnded(repository: String, Digest)

    package init(from reader: inout WireReader) throws(WireError) {
        switch try reader.read(UInt8.self) {
        case 1: self = .run(id: try reader.read(), start: try reader.readNumber(limit: 1 << 62))
        case 2:
            self = .record(try HostedRecord(from: &reader), position: try reader.readNumber(limit: 1 << 62))
        case 3: self = .cursor(peer: try reader.readText(limit: 255), try LogCursor(from: &reader))
        case 4:
            self = .upload(
                repository: try reader.readText(limit: HostedKey.nameLimit), try HostedBlob(from: &reader),
                time: try reader.readMilliseconds())
        case 5:
            self = .uploadEnded(
                repository: try reader.readText(limit: HostedKey.nameLimit), try Digest(from: &reader))
        default: throw .malformed("unknown kind of log entry")
        }
    }

    package func write(to writer: inout WireWriter) {
        switch self {
        case .run(let id, let start):
            writer.write(UInt8(1))
            writer.write(id)
            writer.writeNumber(start)
        case .record(let record, let position):
            writer.write(UInt8(2))
            record.write(to: &writer)
            writer.writeNumber(position)
        case .cursor(let peer, let cursor):
            writer.write(UInt8(3))
            writer.writeText(peer)
            cursor.write(to: &writer)
        case .upload(let repository, let blob, let time):
            writer.write(UInt8(4))
            writer.writeText(repository)
            blob.write(to: &writer)
            writer.writeMilliseconds(time)
        case .uploadEnded(let repository, let digest):
            writer.write(UInt8(5))
            writer.writeText(repository)
            digest.write(to: &writer)
        }
    }
}
