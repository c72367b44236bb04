import Glibc

/// Reports the node's state to systemd (sd_notify(3)), with one datagram per message to `NOTIFY_SOCKET`.
package struct ServiceManager: Sendable {
    /// The startup timeout extension in seconds. A single sync can take a long time on a slow disk.
    private static let timeout = 300

    private let socketPath: String?

    /// Notifications are disabled if the process was not started by systemd.
    package init(environment: [String: String]) { socketPath = environment["NOTIFY_SOCKET"] }

    /// Reports startup progress and extends the startup timeout. Call it again within `timeout`.
    package func starting(_ what: String) {
        notify("EXTEND_TIMEOUT_USEC=\(Self.timeout * 1_000_000)\nSTATUS=\(what)\n")
    }

    package func ready() { notify("READY=1\nSTATUS=serving\n") }
    package func restarting() { notify("STATUS=restarting\n") }
    package func stopping() { notify("STOPPING=1\nSTATUS=finishing the responses in progress\n") }

    /// Sends without blocking, so that an unresponsive service manager cannot stall the node.
    private func notify(_ text: String) {
        guard let socketPath, let first = socketPath.utf8.first else { return }
        var address = sockaddr_un()
        address.sun_family = sa_family_t(AF_UNIX)
        var path = Array(socketPath.utf8)
        guard path.count < MemoryLayout.size(ofValue: address.sun_path) else { return }
        // A leading @ stands for the zero byte of an abstract socket name.
        if first == UInt8(ascii: "@") { path[0] = 0 }
        withUnsafeMutableBytes(of: &address.sun_path) { $0.copyBytes(from: path) }
        let length = MemoryLayout.offset(of: \sockaddr_un.sun_path).map { $0 + path.count } ?? 0

        let descriptor = socket(AF_UNIX, Int32(SOCK_DGRAM.rawValue | SOCK_CLOEXEC.rawValue), 0)
        guard descriptor >= 0 else { return }
        defer { close(descriptor) }
        let message = Array(text.utf8)
        _ = withUnsafePointer(to: address) { pointer in
            pointer.withMemoryRebound(to: sockaddr.self, capacity: 1) {
                sendto(
                    descriptor, message, message.count, Int32(MSG_NOSIGNAL) | Int32(MSG_DONTWAIT), $0,
                    socklen_t(length))
            }
        }
    }
}
