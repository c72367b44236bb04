import Glibc
import Support

/// Where the content of a database file currently is.
enum DatabaseLocation: Sendable {
    /// In the file that each connection opened.
    case opened
    /// In the opened file, which must not be written. `suspectReason` is the value of `DatabaseFiles.suspectReason(of:)`.
    case frozen(suspectReason: StoreError?)
    /// In memory.
    case memory(OpenFile)
    /// In the file, which was reopened for all connections.
    case reopened(OpenFile)
}

/// When the disk rejects writes, a database is *detached*: its log continues in memory and the database file
/// is left unchanged. The store can then serve reads and evict on a full disk, and serve reads on a read-only
/// one.
extension DatabaseFiles {
    func isDetached(_ path: String) -> Bool {
        if case .frozen = sharedFile(path).location { true } else { false }
    }

    /// Returns why a corrupt or outdated detached database could not be replaced, or nil if the database is
    /// trusted. A suspect database may be read, but nothing may be changed based on its content.
    func suspectReason(of path: String) -> StoreError? {
        if case .frozen(let suspectReason) = sharedFile(path).location { suspectReason } else { nil }
    }

    /// Marks a detached database as suspect until it is replaced.
    func markSuspect(_ path: String, because refusal: StoreError) {
        sharedFile(path).location = .frozen(suspectReason: refusal)
    }

    /// Moves the log of the database at `path` into memory. No writes may be in progress.
    func detach(_ path: String) throws(FileError) {
        let log = path + "-wal"
        guard let memory = OpenFile.inMemory(named: "database") else {
            throw FileError("open", "an in-memory file", code: errno)
        }
        if try files.size(at: log) != nil {
            try Self.copy(try files.open(log, .read), files, to: memory, PosixFileSystem())
        }
        sharedFile(log).location = .memory(memory)
        sharedFile(path).location = .frozen(suspectReason: nil)
    }

    /// Writes the log back to disk. It extends the log that is there, so a crash during the copy leaves an
    /// intermediate state. No writes may be in progress.
    func attach(_ path: String) throws(FileError) {
        let log = path + "-wal"
        guard case .memory(let memory) = sharedFile(log).location else { return }
        let database = try files.open(path, .readWrite)
        let file = try files.open(log, .create)
        try Self.copy(memory, PosixFileSystem(), to: file, files)
        try files.synchronize(file)
        try files.synchronizeDirectory(parent(of: path))
        sharedFile(log).location = .reopened(file)
        sharedFile(path).location = .reopened(database)
    }

    private static func copy(
        _ source: OpenFile, _ from: any FileSystem, to target: OpenFile, _ to: any FileSystem
    ) throws(FileError) {
        let buffer = UnsafeMutableRawBufferPointer.allocate(byteCount: 1 << 20, alignment: 4096)
        defer { buffer.deallocate() }
        var offset: Int64 = 0
        while true {
            let count = try from.read(from: source, into: buffer, at: offset)
            if count == 0 { return }
            try to.write(UnsafeRawBufferPointer(rebasing: buffer[..<count]), to: target, at: offset)
            offset += Int64(count)
        }
    }

    /// Opens a file. For a detached database, returns the in-memory log or falls back to read-only access.
    func opened(_ path: String, _ access: FileAccess) throws(FileError) -> OpenFile {
        let location = sharedFile(path).location
        if case .memory(let file) = location { return file }
        do { return try files.open(path, access) } catch {
            guard case .frozen = location else { throw error }
            return try files.open(path, .read)
        }
    }

    /// Returns the size of the file in use, in memory or on disk, or nil if there is none.
    func size(at path: String) throws(FileError) -> Int64? {
        if case .memory(let file) = sharedFile(path).location {
            return try PosixFileSystem().size(of: file)
        }
        return try files.size(at: path)
    }
}

extension SQLiteConnection {
    /// Whether commits are kept in memory only.
    var isDetached: Bool { files.isDetached(path) }
    var suspectReason: StoreError? { files.suspectReason(of: path) }
    func detach() throws(StoreError) { try storing { () throws(FileError) in try files.detach(path) } }
    func attach() throws(StoreError) { try storing { () throws(FileError) in try files.attach(path) } }
}
