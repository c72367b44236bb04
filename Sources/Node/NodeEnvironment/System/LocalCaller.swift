import Glibc
import NIOCore
import Support
import Upstream

/// Tells the connections of the machine's regular users from those of its services and of other machines.
enum LocalCaller {
    private static let firstRegularUser: uid_t = 1000
    /// systemd's dynamic users, among which is that of `edgenode-proxy.service`, and `nobody`.
    private static let serviceUsers: ClosedRange<uid_t> = 61184...65535

    /// Whether a regular user other than the node's own has opened an accepted connection.
    @Sendable static func isRegularUser(at descriptor: Int32) -> Bool {
        guard let local = SocketAddress(of: descriptor, from: getsockname),
            let peer = SocketAddress(of: descriptor, from: getpeername)
        else { return false }
        var owner: uid_t?
        switch SocketDiagnostics.find(local: peer, remote: local) {
        case .owner(let user): owner = user
        case .absent: break
        case .unknown:
            // Reading the whole table is too slow for the connections of other machines.
            let isLoopback = peer.ipAddress.flatMap { NetworkAddress($0) }?.isLoopback == true
            if isLoopback { owner = SocketTable.owner(local: peer, remote: local) }
        }
        guard let owner else { return false }
        return owner >= firstRegularUser && !serviceUsers.contains(owner) && owner != geteuid()
    }
}
