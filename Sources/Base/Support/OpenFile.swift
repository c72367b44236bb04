import Dispatch
import Glibc
import Synchronization

/// A file descriptor that is closed when its last reference is released.
///
/// A reference keeps the file readable even after it is unlinked, so eviction does not disturb active
/// readers. Read with `pread`, `sendfile` or a duplicated descriptor, and never change the shared file
/// offset.
public final class OpenFile: Sendable {
    public let descriptor: Int32
    private let lacksBytes = Atomic(false)

    /// Takes ownership of `descriptor`.
    public init(owning descriptor: Int32) {
        precondition(descriptor >= 0, "OpenFile needs an open descriptor")
        self.descriptor = descriptor
    }

    deinit {
        if frees(more: 32 << 20) {
            DispatchQueue.global(qos: .utility).async { [descriptor] in _ = close(descriptor) }
        } else {
            _ = close(descriptor)
        }
    }

    /// Whether `noteBroken` has been called.
    public var isBroken: Bool { lacksBytes.load(ordering: .relaxed) }

    /// Records that expected bytes cannot be read, because the file is truncated or the disk reports an
    /// error.
    public func noteBroken() { lacksBytes.store(true, ordering: .relaxed) }

    /// The modification time in nanoseconds since 1970, or nil if `fstat` fails.
    public var modified: Int64? {
        var status = stat()
        guard fstat(descriptor, &status) == 0 else { return nil }
        return Int64(status.st_mtim.tv_sec) * 1_000_000_000 + Int64(status.st_mtim.tv_nsec)
    }

    /// Returns whether the file is unlinked and larger than `bytes`. Closing it then frees its blocks, which
    /// takes half a second per GB, and the last reference may be released on an event loop.
    private func frees(more bytes: Int64) -> Bool {
        var status = stat()
        return fstat(descriptor, &status) == 0 && status.st_nlink == 0 && status.st_size > bytes
    }
}

/// A byte range of an open file, which a response body sends with `sendfile`.
public struct FileSlice: Sendable {
    public let file: OpenFile
    /// Offsets in the file, in bytes.
    public let range: Range<Int64>

    public init(file: OpenFile, range: Range<Int64>) {
        precondition(range.lowerBound >= 0, "a file slice starts at or after the file's start")
        self.file = file
        self.range = range
    }

    public var count: Int64 { range.upperBound - range.lowerBound }
}
