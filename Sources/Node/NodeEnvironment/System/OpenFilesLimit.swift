import Glibc
import NIOCore
import NodeConfig
import Support

/// The limit on the process's open files and sockets.
package enum OpenFilesLimit {
    /// Raises the soft limit to the hard limit and returns the resulting limit.
    static func raise() -> UInt64 {
        var limit = rlimit()
        guard getrlimit(__rlimit_resource_t(RLIMIT_NOFILE.rawValue), &limit) == 0 else { return 0 }
        if limit.rlim_cur < limit.rlim_max {
            limit.rlim_cur = limit.rlim_max
            _ = setrlimit(__rlimit_resource_t(RLIMIT_NOFILE.rawValue), &limit)
            _ = getrlimit(__rlimit_resource_t(RLIMIT_NOFILE.rawValue), &limit)
        }
        return UInt64(limit.rlim_cur)
    }

    /// Event loops trap if they cannot open their descriptors.
    package static func checkMinimum() throws(CommandFailure) {
        let (limit, needed) = (raise(), 32 + 8 * System.coreCount)
        guard limit != 0, limit < needed else { return }
        throw CommandFailure(
            .unavailable,
            "the open file limit is \(limit), but the node needs at least \(needed); raise it to 65536 (ulimit -n, LimitNOFILE=)"
        )
    }

    /// The number of blob files that stay open so that cache hits need not open them: an eighth of the
    /// current limit.
    package static var blobs: Int { min(4096, current / 8) }

    /// The soft limit, or a common one if it is unknown.
    static var current: Int {
        var limit = rlimit()
        guard getrlimit(__rlimit_resource_t(RLIMIT_NOFILE.rawValue), &limit) == 0 else { return 2048 }
        return Int(clamping: limit.rlim_cur)
    }

    /// Returns the number of connections that sites may keep open besides those of clients. They are idle and keep no
    /// file open, so they get most of the descriptors that clients and their files leave.
    package static func reservedConnections(besides connections: Int, files: Int) -> Int {
        max(0, files - 2 * connections) / 8 * 7
    }

    /// Returns a client connection limit that leaves twice as many descriptors for the store and upstreams,
    /// since each connection may keep a file open. An excess client then gets an error instead of waiting for
    /// a descriptor.
    /// - Parameters:
    ///   - wanted: the configured connection limit.
    ///   - files: the open file limit, or 0 if it is unknown.
    package static func connections(_ wanted: Int, files: UInt64) -> Int {
        files == 0 ? wanted : min(wanted, max(1, Int(clamping: files / 3)))
    }
}

extension LimitSettings {
    /// Raises the open file limit as far as the system permits, and caps the connection limit to fit it.
    /// - Returns: the open file limit, or 0 if it is unknown.
    package mutating func fitOpenFiles() -> UInt64 {
        let files = OpenFilesLimit.raise()
        connections = OpenFilesLimit.connections(connections, files: files)
        return files
    }
}
