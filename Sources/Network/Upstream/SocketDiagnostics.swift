import Glibc
import NIOCore

/// Asks the kernel about one TCP socket of this machine (sock_diag(7)). Unlike reading the kernel's whole table, this
/// takes the same few microseconds however many sockets are open.
package enum SocketDiagnostics {
    package enum Answer: Equatable {
        case owner(uid_t)
        /// The socket is on another machine, or its process has closed it.
        case absent
        /// The kernel lacks the interface, or the connection has not been accepted yet.
        case unknown
    }

    private static let netlinkProtocol: Int32 = 4
    private static let messageType: UInt16 = 20
    private static let requestFlag: UInt16 = 1
    private static let requestSize: UInt32 = 72
    /// The offsets of fields of `inet_diag_msg` in a reply.
    private static let offsets = (type: 4, state: 17, user: 80, inode: 84)
    private static let states = (synReceived: UInt8(3), listening: UInt8(10))

    /// A kernel without the module `tcp_diag` finds no socket at all.
    private static let isSupported: Bool = {
        let listener = socket(AF_INET, Int32(SOCK_STREAM.rawValue | SOCK_CLOEXEC.rawValue), 0)
        guard listener >= 0 else { return false }
        defer { close(listener) }
        guard let any = try? SocketAddress(ipAddress: "127.0.0.1", port: 0),
            any.withSockAddr({ bind(listener, $0, socklen_t($1)) }) == 0, listen(listener, 1) == 0,
            let local = SocketAddress(of: listener, from: getsockname)
        else { return false }
        return query(local: local, remote: any) != nil
    }()

    /// Finds the socket with these addresses. It does not block.
    package static func find(local: SocketAddress, remote: SocketAddress) -> Answer {
        guard isSupported else { return .unknown }
        guard let found = query(local: local, remote: remote), found.state != states.listening else {
            return .absent
        }
        if found.inode != 0 { return .owner(found.user) }
        return found.state == states.synReceived ? .unknown : .absent
    }

    private static func query(local: SocketAddress, remote: SocketAddress) -> (
        state: UInt8, user: uid_t, inode: UInt32
    )? {
        let descriptor = socket(
            AF_NETLINK, Int32(SOCK_DGRAM.rawValue | SOCK_CLOEXEC.rawValue), netlinkProtocol)
        guard descriptor >= 0 else { return nil }
        defer { close(descriptor) }
        let request = request(local: local, remote: remote)
        guard request.withUnsafeReadableBytes({ send(descriptor, $0.baseAddress, $0.count, 0) }) > 0 else {
            return nil
        }
        // The kernel has replied when `send` returns.
        var reply = [UInt8](repeating: 0, count: 512)
        let count = recv(descriptor, &reply, reply.count, Int32(MSG_DONTWAIT))
        return reply.withUnsafeBytes { bytes in
            guard count >= offsets.inode + 4,
                bytes.loadUnaligned(fromByteOffset: offsets.type, as: UInt16.self) == messageType
            else { return nil }
            return (
                bytes[offsets.state], bytes.loadUnaligned(fromByteOffset: offsets.user, as: uid_t.self),
                bytes.loadUnaligned(fromByteOffset: offsets.inode, as: UInt32.self)
            )
        }
    }

    /// Returns an `nlmsghdr`, followed by an `inet_diag_req_v2`.
    private static func request(local: SocketAddress, remote: SocketAddress) -> ByteBuffer {
        var request = ByteBuffer()
        let (sequence, sender, anyState) = (UInt32(0), UInt32(0), UInt32.max)
        request.writeMultipleIntegers(
            requestSize, messageType, requestFlag, sequence, sender, endianness: .host)
        request.writeBytes([UInt8(local.protocol.rawValue), UInt8(IPPROTO_TCP), 0, 0])
        request.writeInteger(anyState)
        request.writeMultipleIntegers(UInt16(local.port ?? 0), UInt16(remote.port ?? 0), endianness: .big)
        for address in [local, remote] {
            let bytes: [UInt8] =
                switch address {
                case .v4(let v4): withUnsafeBytes(of: v4.address.sin_addr) { Array($0) }
                case .v6(let v6): withUnsafeBytes(of: v6.address.sin6_addr) { Array($0) }
                case .unixDomainSocket: []
                }
            request.writeBytes(bytes)
            request.writeRepeatingByte(0, count: 16 - bytes.count)
        }
        let (anyInterface, anyCookie) = (UInt32(0), UInt64.max)
        request.writeMultipleIntegers(anyInterface, anyCookie)
        return request
    }
}

extension SocketAddress {
    /// Returns nil unless the socket has an IP address.
    /// - Parameter call: `getsockname` or `getpeername`.
    package init?(
        of descriptor: Int32,
        from call: (Int32, UnsafeMutablePointer<sockaddr>, UnsafeMutablePointer<socklen_t>) -> Int32
    ) {
        var storage = sockaddr_storage()
        var size = socklen_t(MemoryLayout<sockaddr_storage>.size)
        let address: SocketAddress? = withUnsafeMutablePointer(to: &storage) { pointer in
            let status = pointer.withMemoryRebound(to: sockaddr.self, capacity: 1) {
                call(descriptor, $0, &size)
            }
            guard status == 0 else { return nil }
            let bytes = UnsafeRawPointer(pointer)
            return switch Int32(pointer.pointee.ss_family) {
            case AF_INET: SocketAddress(bytes.load(as: sockaddr_in.self))
            case AF_INET6: SocketAddress(bytes.load(as: sockaddr_in6.self))
            default: nil
            }
        }
        guard let address else { return nil }
        self = address
    }
}
