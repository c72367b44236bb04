import Glibc
import Synchronization

/// A file that is written under a temporary name and then moved to its path, durably: after a crash, the path has
/// either its previous contents or all of the new ones.
///
/// Use `write` for bytes in memory. To stream, create an instance, write to `descriptor` and call `commit`; an instance
/// that is released without a commit leaves nothing behind. The new file belongs to the effective user, and a symbolic
/// link at the path is replaced, not followed. Everything here blocks.
package final class AtomicFile: Sendable {
    /// A system call failed while the file at `path` was written.
    package struct Failure: Error, Equatable, CustomStringConvertible {
        package let path: String
        /// The value of `errno`.
        package let code: Int32

        package var isNoSpace: Bool { code == ENOSPC || code == EDQUOT }
        package var reason: String { String(cString: strerror(code)) }
        package var description: String { "cannot write \(path): \(reason)" }
    }

    /// What happens when the path exists already.
    package enum IfExists: Sendable {
        /// Replaces the file. Only one process may write the path at a time.
        case replace
        /// Fails with `EEXIST`. If several processes create the path at once, exactly one succeeds.
        case fail
    }

    /// `O_TMPFILE` (open(2)), which Swift does not import.
    private static let unnamedFlag = O_DIRECTORY | 0o20_000_000
    /// The temporary paths that this process is writing.
    private static let reserved = Mutex<Set<String>>([])

    /// Open for writing until the instance is released.
    package let descriptor: Int32
    private let path: String
    private let temporaryPath: String
    private let ifExists: IfExists
    private let isUnnamed: Bool

    /// Writes `bytes` to `path`. See `init` and `commit`.
    package static func write(
        _ bytes: some Collection<UInt8>, to path: String, mode: mode_t = 0o600, ifExists: IfExists = .replace
    ) throws(Failure) {
        let file = try AtomicFile(path, mode: mode, ifExists: ifExists)
        // Contiguous bytes are not copied, so that a key stays in its protected memory.
        let code =
            bytes.withContiguousStorageIfAvailable { file.append($0) }
            ?? Array(bytes).withUnsafeBufferPointer { file.append($0) }
        guard code == 0 else { throw Failure(path: path, code: code) }
        try file.commit()
    }

    /// Creates the temporary file in the directory of `path`.
    /// - Parameters:
    ///   - mode: the permissions, set at creation and reduced by the umask.
    ///   - temporarySuffix: appended to `path` to name the temporary file. An existing file of that name is removed.
    ///   - startsUnnamed: gives the temporary file no name before `commit`, where the file system supports that, so
    ///     that a killed process leaves nothing behind. Requires /proc.
    package init(
        _ path: String, mode: mode_t = 0o600, ifExists: IfExists = .replace, temporarySuffix: String = ".new",
        startsUnnamed: Bool = false
    ) throws(Failure) {
        let temporaryPath = Self.reserve(path + temporarySuffix, isUnique: ifExists == .fail)
        // A file left by a crash is not reused: it may have another mode or owner, or be a link.
        unlink(temporaryPath)
        let flags = O_WRONLY | O_CLOEXEC
        let unnamed = startsUnnamed ? open(Self.directory(of: path), flags | Self.unnamedFlag, mode) : -1
        let descriptor = unnamed >= 0 ? unnamed : open(temporaryPath, flags | O_CREAT | O_EXCL, mode)
        guard descriptor >= 0 else {
            let code = errno
            Self.release(temporaryPath)
            throw Failure(path: path, code: code)
        }
        self.descriptor = descriptor
        self.path = path
        self.temporaryPath = temporaryPath
        self.ifExists = ifExists
        isUnnamed = unnamed >= 0
    }

    deinit {
        close(descriptor)
        unlink(temporaryPath)
        Self.release(temporaryPath)
    }

    /// Syncs the file, moves it to its path and syncs the directory. Call it once.
    /// - Throws: `Failure`. The path is unchanged, unless only the directory sync failed.
    package func commit() throws(Failure) {
        try check(fsync(descriptor))
        if isUnnamed {
            try check(
                linkat(AT_FDCWD, "/proc/self/fd/\(descriptor)", AT_FDCWD, temporaryPath, AT_SYMLINK_FOLLOW))
        }
        switch ifExists {
        case .replace: try check(rename(temporaryPath, path))
        case .fail:
            try check(link(temporaryPath, path))
            unlink(temporaryPath)
        }
        try syncDirectory()
    }

    /// - Returns: 0, or the value of `errno`.
    private func append(_ bytes: UnsafeBufferPointer<UInt8>) -> Int32 {
        writeAll(UnsafeRawBufferPointer(bytes), to: descriptor)
    }

    /// A directory that is write-only, or on a file system that cannot sync directories, is not an error.
    private func syncDirectory() throws(Failure) {
        let directory = open(Self.directory(of: path), O_RDONLY | O_DIRECTORY | O_CLOEXEC)
        try check(directory, ignoring: [EACCES])
        guard directory >= 0 else { return }
        defer { close(directory) }
        try check(fsync(directory), ignoring: [EINVAL, ENOTSUP])
    }

    private func check(_ result: Int32, ignoring: @autoclosure () -> [Int32] = []) throws(Failure) {
        let code = errno
        if result < 0, !ignoring().contains(code) { throw Failure(path: path, code: code) }
    }

    private static func directory(of path: String) -> String {
        guard let slash = path.utf8.lastIndex(of: UInt8(ascii: "/")) else { return "." }
        return String(decoding: path.utf8[...slash], as: UTF8.self)
    }

    /// Chooses the temporary path. The fixed name is preferred, because the next write removes what a crash left there.
    private static func reserve(_ preferred: String, isUnique: Bool) -> String {
        if !isUnique, reserved.withLock({ $0.insert(preferred).inserted }) { return preferred }
        return "\(preferred).\(getpid()).\(UInt32.random(in: 0 ... .max))"
    }

    private static func release(_ temporaryPath: String) {
        reserved.withLock { _ = $0.remove(temporaryPath) }
    }
}
