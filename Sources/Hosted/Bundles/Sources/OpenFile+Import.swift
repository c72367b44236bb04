import Glibc
import PullThrough
import Support

extension OpenFile {
    /// Opens a regular file for reading. Blocks.
    /// - Parameter folder: the descriptor of the directory that `path` is relative to, in which case a
    ///   symbolic link is not followed. If it is nil, `path` is opened as is.
    /// - Throws: `SourceError` naming `shown`.
    static func regular(_ path: String, in folder: Int32? = nil, shown: String) throws(SourceError)
        -> OpenFile
    {
        let flags = O_RDONLY | O_CLOEXEC | O_NONBLOCK | (folder == nil ? 0 : O_NOFOLLOW)
        let descriptor = openat(folder ?? AT_FDCWD, path, flags)
        guard descriptor >= 0 else { throw SourceError(reason(errno, shown)) }
        let file = OpenFile(owning: descriptor)
        var status = stat()
        guard fstat(descriptor, &status) == 0, status.st_mode & S_IFMT == S_IFREG else {
            throw SourceError("\(shown) is not a regular file")
        }
        return file
    }

    /// The size of the file in bytes. Blocks.
    package var byteCount: Int64 {
        var status = stat()
        return fstat(descriptor, &status) == 0 ? Int64(status.st_size) : 0
    }

    /// Reads `count` bytes at `offset`. Blocks.
    /// - Throws: `FileBytes.Failure` if the range cannot be read in full.
    package func bytes(at offset: Int64, count: Int) throws -> [UInt8] {
        try [UInt8](unsafeUninitializedCapacity: count) { buffer, filled in
            try FileBytes.readNow(self, at: offset, into: UnsafeMutableRawBufferPointer(buffer))
            filled = count
        }
    }

    /// Part of the reason for a path that the node's user cannot open. The import command recognizes it in a reply.
    package static let serviceNotice = "opens the path as its own user"

    package static func reason(_ code: Int32, _ shown: String) -> String {
        let text = String(cString: strerror(code))
        switch code {
        case ELOOP: return "\(shown) is a symbolic link; copy the tree with its links followed (cp -rL)"
        case EACCES, EPERM, ENOENT:
            // A service sees neither /home nor /tmp, whatever their permissions.
            return
                "\(shown): \(text); a node that runs as a service \(serviceNotice) and cannot see "
                + "/home or /tmp: move it to a location that user can read, such as /srv or the data directory"
        default: return "\(shown): \(text)"
        }
    }
}
