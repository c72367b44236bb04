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
        /// The offset up to which disk space is known to be allocated.
        var allocated: Int64 = 0
    }

    /// What is wrong with a log that was read.
    enum Damage: Sendable {
        /// Unreadable bytes before an intact frame.
        case corrupt(bytes: Int64)
        /// The log ends before a position that it had reached.
        case truncated(records: UInt64)
        /// Unreadable bytes at the end, of which no change is known to have been acknowledged.
        case interruptedWrite(bytes: Int64)
    }

    private static let minimumReserve: Int64 = 256 << 10
    /// The reserve as a multiple of the log's size. A tombstone is somewhat larger than the record that it replaces.
    private static let reserveFactor: Int64 = 3

    /// The random ID of the log. It changes only if the log is lost.
    let writer: UInt64
    private let environment: StoreEnvironment
    private let open: Mutex<Open>

    private init(writer: UInt64, _ environment: StoreEnvironment, _ open: Open) {
        (self.writer, self.environment) = (writer, environment)
        self.open = Mutex(open)
    }

    /// Reads the log.
    static func open(
        in environment: StoreEnvironment
    ) async throws -> (log: HostedLogFile, state: LogState, exists: Bool, damage: Damage?) {
        try await environment.pool.run {
            let (files, path) = (environment.files, environment.layout.hostedLog)
            var (state, open, summary) = (LogState(), Open(), LogFrames.Summary?.none)
            var damage: Damage?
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
                if found.end < size { damage = .interruptedWrite(bytes: size - found.end) }
            }
            let reached = LogPositionFile(environment: environment).read()
            if reached > state.position { damage = .truncated(records: reached - state.position) }
            if let bytes = summary?.damagedBytes, bytes > 0 { damage = .corrupt(bytes: bytes) }
            let writer = summary?.writer ?? UInt64.random(in: 1 ... .max)
            growReserve(of: &open, in: environment)
            return (HostedLogFile(writer: writer, environment, open), state, summary != nil, damage)
        }
    }

    /// Keeps enough disk space allocated after the end to record the deletion of every name on a full disk. Blocks.
    private static func growReserve(of open: inout Open, in environment: StoreEnvironment) {
        let (files, wanted) = (environment.files, open.end * (1 + reserveFactor) + minimumReserve)
        guard let file = open.file, open.allocated < wanted else { return }
        let missing = max(open.end, open.allocated)..<wanted + minimumReserve / 4
        // The index needs the last free space more urgently.
        let free = (try? files.freeSpace(at: environment.layout.root)) ?? 0
        guard free >= Int64(missing.count) + minimumReserve else {
            return files.setAside(open.end..<open.end + minimumReserve, of: file)
        }
        files.setAside(missing, of: file)
        open.allocated = missing.upperBound
    }

    /// Notes the position of the last record. The index can restore a lost push but not a lost deletion, so only a
    /// deletion is worth another sync.
    private func notePosition(after entries: [LogEntry]) {
        var (last, hasDeletion) = (UInt64?.none, false)
        for case .record(let record, let position) in entries {
            (last, hasDeletion) = (position, hasDeletion || record.value == nil)
        }
        if let last { LogPositionFile(environment: environment).write(last, syncs: hasDeletion) }
    }

    /// Whether more than half of the log is superseded.
    var needsCompaction: Bool { open.withLock { $0.end > 2 * $0.liveSize + (1 << 20) } }

    /// Appends entries durably.
    func append(_ entries: [LogEntry]) async throws {
        try await environment.pool.run { [self] in
            var builder = LogFrames.Builder(writer: writer)
            for entry in entries { builder.add(entry) }
            let (bytes, files) = (builder.drain(), environment.files)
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
                    // This releases the reserve too.
                    try files.truncate(file, to: now.end)
                    now.allocated = 0
                }
                now.hasLeftovers = true
                try files.write(bytes, to: file, at: now.end)
                try files.synchronize(file)
                if now.isNameUnsynced { try files.synchronizeDirectory(environment.layout.root) }
                (now.end, now.hasLeftovers, now.isNameUnsynced) = (now.end + Int64(bytes.count), false, false)
            }
            notePosition(after: entries)
            Self.growReserve(of: &now, in: environment)
        }
    }

    /// Replaces the log atomically by the shortest one that produces `state`.
    func rewrite(as state: LogState) async throws {
        try await environment.pool.run { [self] in
            let (files, path) = (environment.files, environment.layout.hostedLog)
            let temporary = path + ".new"
            do {
                let file = try files.open(temporary, .create)
                try files.truncate(file, to: 0)
                var (builder, end) = (LogFrames.Builder(writer: writer), Int64(0))
                func flush() throws {
                    let bytes = builder.drain()
                    try files.write(bytes, to: file, at: end)
                    end += Int64(bytes.count)
                }
                try state.forEachLogEntry { entry in
                    builder.add(entry)
                    if builder.byteCount >= 1 << 20 { try flush() }
                }
                try flush()
                try files.synchronize(file)
                try files.rename(temporary, to: path)
                // The next append syncs the directory. Until then, either file holds everything that was acknowledged.
                var now = Open(file: file, end: end, liveSize: end, isNameUnsynced: true)
                // Closing the old file first frees its reserve for the new one.
                open.withLock { [now] in $0 = now }
                Self.growReserve(of: &now, in: environment)
                open.withLock { [now] in $0 = now }
                // A loss is reported only once.
                let reached = LogPositionFile(environment: environment)
                if reached.read() > state.position { reached.write(state.position, syncs: true) }
            } catch let error as FileError {
                try? files.unlink(temporary)
                throw error.isNoSpace ? StoreError.noSpace : .file(error)
            }
        }
    }
}
