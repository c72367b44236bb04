import Support

/// The file operations that the store uses.
///
/// All disk access, including SQLite's, goes through this protocol, so that a test can record, drop, tear and
/// reorder unsynced writes. All calls block and must run on the store's threads.
public protocol FileSystem: Sendable {
    /// - Throws: a `FileError` with `isNotFound` if the file does not exist and `access` does not create it.
    func open(_ path: String, _ access: FileAccess) throws(FileError) -> OpenFile
    /// Writes all of `bytes` at `offset`.
    func write(_ bytes: UnsafeRawBufferPointer, to file: OpenFile, at offset: Int64) throws(FileError)
    /// Preallocates disk space without changing the file's size. This is only an optimization: a lack of
    /// space is reported by the write.
    func setAside(_ range: Range<Int64>, of file: OpenFile)
    /// Fills `buffer` from `offset`. A short read means the end of the file.
    func read(from file: OpenFile, into buffer: UnsafeMutableRawBufferPointer, at offset: Int64)
        throws(FileError) -> Int
    /// Like `read`, but returns nil if the read would wait for the disk or fails.
    func readNow(from file: OpenFile, into buffer: UnsafeMutableRawBufferPointer, at offset: Int64) -> Int?
    func truncate(_ file: OpenFile, to size: Int64) throws(FileError)
    func size(of file: OpenFile) throws(FileError) -> Int64
    /// Makes the file's bytes and length durable (fdatasync).
    func synchronize(_ file: OpenFile) throws(FileError)
    /// Throws if writeback of the file has failed, without waiting for writes in progress. The error is
    /// reported only once, here or by `synchronize`; the next sync succeeds without the lost data.
    func reportLostWrites(of file: OpenFile) throws(FileError)
    /// Makes the names in a directory durable.
    func synchronizeDirectory(_ path: String) throws(FileError)
    /// Replaces `destination` if it exists.
    func rename(_ source: String, to destination: String) throws(FileError)
    func unlink(_ path: String) throws(FileError)
    /// Creates a directory with mode 0700. Succeeds if it already exists.
    func makeDirectory(_ path: String) throws(FileError)
    /// Removes an empty directory.
    func removeDirectory(_ path: String) throws(FileError)
    /// Returns the names in a directory, unordered and without `.` and `..`.
    func list(_ path: String) throws(FileError) -> [String]
    /// Returns the size of the file at `path`, or nil if it does not exist.
    func size(at path: String) throws(FileError) -> Int64?
    /// Returns the bytes available on the file system that contains `path`.
    func freeSpace(at path: String) throws(FileError) -> Int64
    /// Returns the free and total inode counts of the file system that contains `path`, or nil if it has no
    /// inode limit.
    func freeFiles(at path: String) throws(FileError) -> (free: Int64, total: Int64)?
    /// Opens a file, creating it if necessary, and locks it. Returns nil if another process holds the lock.
    func lock(_ path: String) throws(FileError) -> OpenFile?
    /// Releases a lock immediately. Closing the file is not enough while a child process that is starting
    /// holds a copy of the descriptor.
    func unlock(_ file: OpenFile)
}

/// Defaults for file systems that never block, do not preallocate, lose no writes, keep empty directories,
/// have no inode limit and release locks on close.
extension FileSystem {
    public func setAside(_ range: Range<Int64>, of file: OpenFile) {}
    public func readNow(
        from file: OpenFile, into buffer: UnsafeMutableRawBufferPointer, at offset: Int64
    ) -> Int? { try? read(from: file, into: buffer, at: offset) }
    public func reportLostWrites(of file: OpenFile) throws(FileError) {}
    public func removeDirectory(_ path: String) throws(FileError) {}
    public func freeFiles(at path: String) throws(FileError) -> (free: Int64, total: Int64)? { nil }
    public func unlock(_ file: OpenFile) {}
}

/// How a file is opened.
public enum FileAccess: Sendable {
    case read
    case readWrite
    /// Opens for reading and writing, and creates the file with mode 0600 if it does not exist.
    case create
    /// As `create`, but an existing file is an error.
    case createNew
}

extension FileSystem {
    /// Reads `range`. Returns fewer bytes if the file ends early.
    package func read(_ range: Range<Int64>, of file: OpenFile) throws(StoreError) -> [UInt8] {
        guard !range.isEmpty else { return [] }
        var failure: FileError?
        let bytes = [UInt8](unsafeUninitializedCapacity: Int(range.length)) { buffer, count in
            do throws(FileError) {
                count = try read(
                    from: file, into: UnsafeMutableRawBufferPointer(buffer), at: range.lowerBound)
            } catch { failure = error }
        }
        if let failure { throw StoreError(failure) }
        return bytes
    }
}

extension FileSystem {
    package func write(_ bytes: [UInt8], to file: OpenFile, at offset: Int64) throws(FileError) {
        var failure: FileError?
        bytes.withUnsafeBytes { raw in
            do throws(FileError) { try write(raw, to: file, at: offset) } catch { failure = error }
        }
        if let failure { throw failure }
    }
}
