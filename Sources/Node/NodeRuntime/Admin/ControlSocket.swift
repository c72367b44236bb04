import Glibc
import NodeEnvironment
import Support

/// The Unix socket in the data directory through which commands reach a running node. Unlike a loopback port, its
/// address cannot be taken by another user while the node is down.
package struct ControlSocket: Sendable {
    private static let name = "control.sock"
    /// The longest path that fits in `sockaddr_un`.
    private static let addressLimit = 107

    package let path: String
    /// The path to bind or connect to. It leads through `directory` if `path` is too long.
    private let address: String
    private let directory: OpenFile?

    package init(in folder: DataDirectory) {
        path = "\(folder.path)/\(Self.name)"
        let descriptor =
            path.utf8.count > Self.addressLimit ? open(folder.path, O_RDONLY | O_DIRECTORY | O_CLOEXEC) : -1
        directory = descriptor < 0 ? nil : OpenFile(owning: descriptor)
        address = descriptor < 0 ? path : "/proc/self/fd/\(descriptor)/\(Self.name)"
    }

    /// The base URL for requests, which is valid as long as this value exists.
    package var url: String { "http+unix://" + PercentEncoding.encodeQuery(address) }

    /// Whether a process listens. The file alone does not show that, because a crash leaves it behind.
    package var isListening: Bool {
        guard let socket = Self.makeSocket() else { return false }
        // EAGAIN means that the listener's backlog is full.
        return withExtendedLifetime(socket) {
            withAddress { connect(socket.descriptor, $0, $1) } == 0 || errno == EAGAIN
        }
    }

    /// Creates the socket with mode 0600, replacing a stale one. The caller must hold the store's lock.
    package func listen(backlog: Int32) throws(CommandFailure) -> OpenFile {
        remove()
        // The file gets the mode that the socket has before it is bound.
        guard let socket = Self.makeSocket(), fchmod(socket.descriptor, 0o600) == 0,
            withAddress({ bind(socket.descriptor, $0, $1) }) == 0,
            Glibc.listen(socket.descriptor, backlog) == 0
        else {
            let reason = String(cString: strerror(errno))
            throw CommandFailure(.cannotCreate, "cannot create \(path): \(reason)")
        }
        return socket
    }

    package func remove() { unlink(path) }

    private static func makeSocket() -> OpenFile? {
        let type = SOCK_STREAM.rawValue | SOCK_CLOEXEC.rawValue | SOCK_NONBLOCK.rawValue
        let descriptor = socket(AF_UNIX, Int32(type), 0)
        return descriptor < 0 ? nil : OpenFile(owning: descriptor)
    }

    /// Calls bind(2) or connect(2), and returns its result.
    private func withAddress(_ call: (UnsafePointer<sockaddr>, socklen_t) -> Int32) -> Int32 {
        guard address.utf8.count <= Self.addressLimit else {
            errno = ENAMETOOLONG
            return -1
        }
        var storage = sockaddr_un()
        storage.sun_family = sa_family_t(AF_UNIX)
        withUnsafeMutableBytes(of: &storage.sun_path) { $0.copyBytes(from: address.utf8) }
        defer { withExtendedLifetime(directory) {} }
        return withUnsafePointer(to: storage) { pointer in
            pointer.withMemoryRebound(to: sockaddr.self, capacity: 1) {
                call($0, socklen_t(MemoryLayout<sockaddr_un>.size))
            }
        }
    }
}
