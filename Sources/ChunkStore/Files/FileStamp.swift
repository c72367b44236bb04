import Glibc
import Support

/// Identifies a file and its last change.
///
/// Unlike the modification time, the change time cannot be set back by the program that writes. It also moves when the
/// file is renamed or unlinked, so a file and its replacement can have the same one.
struct FileStamp: Equatable, Sendable {
    fileprivate let inode: UInt64
    /// In nanoseconds since 1970.
    fileprivate let changed: Int64
}

extension OpenFile {
    /// Nil if `fstat` fails.
    var stamp: FileStamp? {
        var status = stat()
        guard fstat(descriptor, &status) == 0 else { return nil }
        return FileStamp(
            inode: UInt64(status.st_ino),
            changed: Int64(status.st_ctim.tv_sec) &* 1_000_000_000 &+ Int64(status.st_ctim.tv_nsec))
    }
}
