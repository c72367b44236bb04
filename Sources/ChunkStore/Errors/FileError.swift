import Glibc
import Support

/// A failed file operation, with its path and error code.
public struct FileError: Error, Equatable, CustomStringConvertible {
    public let operation: String
    public let path: String
    /// The C library's `errno`.
    public let code: Int32

    public init(_ operation: String, _ path: String, code: Int32) {
        self.operation = operation
        self.path = path
        self.code = code
    }
}

extension FileError {
    public var isNotFound: Bool { code == ENOENT }
    /// Whether the disk is full, or a quota or file size limit was reached.
    public var isNoSpace: Bool { code == ENOSPC || code == EDQUOT || code == EFBIG }
    /// Whether the open file limit was reached.
    public var isTooManyOpen: Bool { code == EMFILE || code == ENFILE }

    public var description: String {
        let reason = String(cString: strerror(code))
        let remedy =
            switch code {
            case EACCES, EPERM: "; grant this user access to the store directory"
            case EMFILE, ENFILE: "; raise the open file limit (ulimit -n)"
            case EROFS: "; check the kernel log (dmesg), repair the disk, and remount it read-write"
            case EIO: "; check the kernel log (dmesg): the disk may be failing"
            default: ""
            }
        return "cannot \(operation) \(path): \(reason)\(remedy)"
    }
}

extension StoreError {
    /// Wraps a failed file operation. A full disk becomes `.noSpace`.
    init(_ error: FileError) {
        self = error.isNoSpace ? .noSpace : .file(error)
    }

    /// Wraps a failure to start a thread.
    package init(_ error: ThreadError) {
        self.init(FileError("start thread", error.name, code: error.code))
    }
}

/// Runs file operations and converts their errors to `StoreError`.
@inline(__always)
package func storing<Result>(_ body: () throws(FileError) -> Result) throws(StoreError) -> Result {
    do { return try body() } catch { throw StoreError(error) }
}
