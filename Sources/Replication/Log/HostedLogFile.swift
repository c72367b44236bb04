import ChunkStore
import HostedLog
import Support
import Synchronization

/// The file `hosted.log` in the store. It is created by the first append. Callers serialize their calls.
final class HostedLogFile: Sendable {
    private struct Open {
        var file: OpenFile?
        var end: Int64 = 0
        /// The estimated size of the log after compaction.
        var liveSize: Int64 = 0
        /// Whether a failed write may have left bytes after `end`.
        var hasLeftovers = false
        /// Whether the file's name may not be on disk yet.
        var isNameUnsynced = false
    }

    /// The disk space that is kept allocated after the end, so that deletions can be recorded on a full disk.
    private static let reserve: Int64 = 256 << 10

    /// The random ID that identifies this node's writes. It changes only if the log is lost.
    let writer: UInt64
    private let environment: StoreEnvironment
    private let open: Mutex<Open>

    private init(writer: UInt64, _ environment: StoreEnvironment, _ open: Open) {
        (self.writer, self.environment) = (writer, environment)
        self.open = Mutex(open)
    }

    /// Reads the log.
    /// - Returns: the summary is nil if there is no log.
    static func open(
        in environment: StoreEnvironment
    ) async throws -> (log: HostedLogFile, state: HostedState, summary: LogFrames.Summary?) {
        try await environment.pool.run {
            let (files, path) = (environment.files, environment.layout.hostedLog)
            var (state, open, summary) = (HostedState(), Open(), LogFrames.Summary?.none)
            if let size = try storing({ () throws(FileError) in try files.size(at: path) }) {
                let file = try storing { () throws(FileError) in try files.open(path, .readWrite) }
                let found = try LogFrames.read(
                    size: size, named: path, read: { try files.read($0, of: file) }
                ) {
                    state.apply($0)
                }
                let share = Double(state.count) / Double(max(1, found.entryCount))
                open = Open(
                    file: file, end: found.end, liveSize: Int64(Double(found.end) * share),
                    hasLeftovers: found.end < size)
                summary = found
            }
            let writer = summary?.writer ?? UInt64.random(in: 1 ... .max)
            return (HostedLogFile(writer: writer, environment, open), state, summary)
        }
    }

    /// Whether more than half of the log is superseded.
    var needsCompaction: Bool { open.withLock { $0.end > 2 * $0.liveSize + (1 << 20) } }

    /// Appends entries durably.
    func append(_ entries: [LogEntry]) async throws {
        try await environment.pool.run { [self] in
            var builder = LogFrames.Builder(writer: writer)
            for entry in entries { builder.add(entry) }
            let (bytes, files) = (builder.take(), environment.files)
            var now = open.withLock { $0 }
            defer { open.withLock { [now] in $0 = now } }
            try storing { () throws(FileError) in
                if now.file == nil {
                    (now.file, now.isNameUnsynced) = (
                        try files.open(environment.layout.hostedLog, .create), true
                    )
                }
                guard let file = now.file else { return }
                if now.hasLeftovers, try files.size(of: file) > now.end {
                    try files.truncate(file, to: now.end)
                }
                now.hasLeftovers = true
                try files.write(bytes, to: file, at: now.end)
                try files.synchronize(file)
                if now.isNameUnsynced { try files.synchronizeDirectory(environment.layout.root) }
                (now.end, now.hasLeftovers, now.isNameUnsynced) = (now.end + Int64(bytes.count), false, false)
                files.setAside(now.end..<now.end + Self.reserve, of: file)
            }
        }
    }

    /// Replaces the log atomically by the shortest one that produces `state`.
    func rewrite(as state: HostedState) async throws {
        try await environment.pool.run { [self] in
            let (files, path) = (environment.files, environment.layout.hostedLog)
            let temporary = path + ".new"
            do {
                let file = try files.open(temporary, .create)
                try files.truncate(file, to: 0)
                var (builder, end) = (LogFrames.Builder(writer: writer), Int64(0))
                func flush() throws {
                    let bytes = builder.take()
                    try files.write(bytes, to: file, at: end)
                    end += Int64(bytes.count)
                }
                try state.forEachLogEntry { entry in
                    builder.add(entry)
                    if builder.byteCount >= 1 << 20 { try flush() }
                }
                try flush()
                try files.synchronize(file)
                files.setAside(end..<end + Self.reserve, of: file)
                try files.rename(temporary, to: path)
                // The next append syncs the directory. Until then, either file holds everything that was acknowledged.
                open.withLock { [end] in $0 = Open(file: file, end: end, liveSize: end, isNameUnsynced: true)
                }
            } catch let error as FileError {
                try? files.unlink(temporary)
                throw error.isNoSpace ? StoreError.noSpace : .file(error)
            }
        }
    }
}
