import Glibc
import NIOCore
import NIOPosix
import Upstream

/// Asks the kernel which user owns the other end of a connection within this machine.
enum ConnectionOwner {
    /// How long a listener may take to accept the connection.
    private static let timeout = Duration.seconds(5)

    /// Returns nil if the kernel does not know, as for a connection that a firewall rule forwards elsewhere.
    static func of(_ channel: any Channel) async throws -> uid_t? {
        guard let client = channel.localAddress, let server = channel.remoteAddress else { return nil }
        if case .unixDomainSocket = server {
            guard let options = channel as? any SocketOptionProvider else { return nil }
            let credentials: EventLoopFuture<(process: pid_t, user: uid_t, group: gid_t)> =
                options.unsafeGetSocketOption(
                    level: SocketOptionLevel(SOL_SOCKET), name: SocketOptionName(SO_PEERCRED))
            return try await credentials.get().user
        }
        let deadline = ContinuousClock.now + timeout
        while channel.isActive, ContinuousClock.now < deadline {
            let owner = try await NIOThreadPool.singleton.runIfActive {
                SocketTable.owner(local: server, remote: client)
            }
            if let owner { return owner }
            try await Task.sleep(for: .milliseconds(50))
        }
        return nil
    }
}
