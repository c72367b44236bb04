import Glibc
import NodeConfig
import Support

/// An error in opening or writing a `RotatingFile`.
package struct RotatingFileError: Error, CustomStringConvertible {
    package var path: String
    package var reason: String
    /// The C library's `errno`, or 0 if no system call failed.
    package var code: Int32 = 0
    package var description: String { "\(path): \(reason)" }
}

/// A file of lines that is renamed to `<path>.1` when it is full. Older files shift up to `<path>.<keep>`.
///
/// Not thread-safe. The file is created with mode 0600, and an existing file that others can access is
/// restricted to that mode.
struct RotatingFile: ~Copyable {
    private let path: String
    private let maximum: Int64
    private let keep: Int
    private var descriptor: Int32 = -1
    private var size: Int64 = 0

    /// - Parameters:
    ///   - maximum: the size in bytes above which a new file is started. A line is never split.
    ///   - keep: the number of rotated files to keep.
    ///   - mayWait: tolerates a file that cannot be opened, and retries on each `append`.
    init(path: String, maximum: Int64, keep: Int, mayWait: Bool) throws(RotatingFileError) {
        self.path = path
        self.maximum = maximum
        self.keep = keep
        do { (descriptor, size) = try Self.open(path) } catch { if !mayWait { throw error } }
    }

    deinit { if descriptor >= 0 { close(descriptor) } }

    private static func open(_ path: String) throws(RotatingFileError) -> (Int32, Int64) {
        let descriptor = Glibc.open(path, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC | O_NOFOLLOW, 0o600)
        guard descriptor >= 0 else {
            let folder = String(path[..<(path.lastIndex(of: "/") ?? path.endIndex)])
            let code = errno
            throw RotatingFileError(
                path: path, reason: FilePermissions.reason(code, writing: folder), code: code)
        }
        var status = stat()
        guard fstat(descriptor, &status) == 0, status.st_mode & S_IFMT == S_IFREG else {
            close(descriptor)
            throw RotatingFileError(path: path, reason: "not a regular file")
        }
        if !FilePermissions.restrict(descriptor, mode: status.st_mode),
            FilePermissions.isExposed(status.st_mode)
        {
            close(descriptor)
            throw RotatingFileError(
                path: path, reason: "all users can access the file, and restricting its permissions failed")
        }
        return (descriptor, Int64(status.st_size))
    }

    /// Appends whole lines, each with its line feed. On failure it drops the unwritten lines and throws; the
    /// next call tries again.
    mutating func append(_ lines: [UInt8]) throws(RotatingFileError) {
        if descriptor < 0 { (descriptor, size) = try Self.open(path) }
        let lineFeed = UInt8(ascii: "\n")
        var rest = lines[...]
        while !rest.isEmpty {
            let fitting = rest.prefix(Int(clamping: max(0, maximum - size)))
            if fitting.count == rest.count { return try write(rest) }
            if let end = fitting.lastIndex(of: lineFeed) {
                try write(rest[...end])
                rest = rest[(end + 1)...]
            } else if size == 0 {
                // A line longer than the maximum gets a file to itself.
                let end = rest.firstIndex(of: lineFeed) ?? rest.endIndex - 1
                try write(rest[...end])
                rest = rest[(end + 1)...]
            }
            guard !rest.isEmpty else { return }
            try rotate()
            // If rotation did not replace the file, let it grow rather than lose lines.
            if size > 0 { return try write(rest) }
        }
    }

    private mutating func write(_ bytes: ArraySlice<UInt8>) throws(RotatingFileError) {
        let code = bytes.withUnsafeBytes { writeAll($0, to: descriptor) }
        guard code == 0 else {
            // Remove the partial line, or the next line would be appended to it.
            if ftruncate(descriptor, off_t(size)) != 0 {
                size = max(size, Int64(lseek(descriptor, 0, SEEK_END)))
            }
            throw RotatingFileError(path: path, reason: ErrorMessage.system(code))
        }
        size += Int64(bytes.count)
    }

    private mutating func rotate() throws(RotatingFileError) {
        close(descriptor)
        descriptor = -1
        if keep > 0 {
            for number in stride(from: keep - 1, to: 0, by: -1) {
                rename("\(path).\(number)", "\(path).\(number + 1)")
            }
            guard rename(path, "\(path).1") == 0 || errno == ENOENT else {
                throw RotatingFileError(
                    path: path, reason: "failed to rotate: " + String(cString: strerror(errno)))
            }
        } else {
            unlink(path)
        }
        (descriptor, size) = try Self.open(path)
    }
}
