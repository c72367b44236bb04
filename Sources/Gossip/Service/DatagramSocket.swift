import Glibc
import NIOCore
import NIOPosix

/// The UDP socket for gossip. NIO reads from it, but sends bypass NIO, which closes a socket as soon as one
/// send fails: an unplugged cable, a firewall rule or one bad address would stop gossip.
package final class DatagramSocket: Sendable {
    /// The maximum number of datagrams read by one system call.
    private static let batch = 16
    private static let byteLimit = 2048

    package let channel: any Channel
    package let port: Int
    private let isIPv6: Bool
    /// A duplicate of the socket's descriptor; NIO closes the original.
    private let descriptor: CInt

    private init(channel: any Channel, port: Int, isIPv6: Bool, descriptor: CInt) {
        (self.channel, self.port, self.isIPv6, self.descriptor) = (channel, port, isIPv6, descriptor)
        // Releases the port even if this object is still referenced. The descriptor stays open, so that a late send
        // cannot reach another file with the same number.
        channel.closeFuture.whenComplete { [self] _ in
            let placeholder = Glibc.open("/dev/null", O_RDONLY | O_CLOEXEC)
            guard placeholder >= 0 else { return }
            dup2(placeholder, self.descriptor)
            _ = fcntl(self.descriptor, F_SETFD, FD_CLOEXEC)
            close(placeholder)
        }
    }

    deinit { close(descriptor) }

    /// - Parameter host: the address to bind to; `::` also accepts IPv4.
    /// - Throws: the system's error for the address or the socket.
    package static func bind(
        host: String, port: Int, loop: any EventLoop, inbox: Inbox
    ) async throws -> DatagramSocket {
        try await bind(to: .makeAddressResolvingHost(host, port: port), loop: loop, inbox: inbox)
    }

    /// - Parameter options: the socket-level options to turn on.
    static func bind(
        to address: SocketAddress, options: [CInt] = [], loop: any EventLoop, inbox: Inbox
    ) async throws -> DatagramSocket {
        let isIPv6 = address.protocol == .inet6
        let bound = try open(address, options: options)
        let descriptor = fcntl(bound, F_DUPFD_CLOEXEC, 0)
        guard descriptor >= 0, let port = localPort(of: bound) else {
            let error = IOError(errnoCode: errno, reason: "duplicating a socket descriptor")
            close(bound)
            if descriptor >= 0 { close(descriptor) }
            throw error
        }
        do {
            let channel = try await DatagramBootstrap(group: loop)
                .channelOption(
                    .recvAllocator, value: FixedSizeRecvByteBufferAllocator(capacity: byteLimit * batch)
                )
                .channelOption(.datagramVectorReadMessageCount, value: batch)
                .channelOption(.maxMessagesPerRead, value: 4)
                .channelInitializer { channel in
                    channel.eventLoop.makeCompletedFuture {
                        try channel.pipeline.syncOperations.addHandler(DatagramHandler(inbox: inbox))
                    }
                }
                .withBoundSocket(bound).get()
            return DatagramSocket(channel: channel, port: port, isIPv6: isIPv6, descriptor: descriptor)
        } catch {
            // NIO has already closed the descriptor that it was given.
            close(descriptor)
            throw error
        }
    }

    /// Returns the descriptor of a bound, non-blocking socket.
    /// - Parameter options: the socket-level options to turn on.
    static func open(_ address: SocketAddress, options: [CInt]) throws -> CInt {
        let isIPv6 = address.protocol == .inet6
        let type = CInt(SOCK_DGRAM.rawValue) | CInt(SOCK_CLOEXEC.rawValue) | CInt(SOCK_NONBLOCK.rawValue)
        let descriptor = socket(isIPv6 ? AF_INET6 : AF_INET, type, 0)
        guard descriptor >= 0 else { throw IOError(errnoCode: errno, reason: "socket") }
        func set(_ level: Int, _ name: CInt, _ value: Int) {
            var value = CInt(value)
            _ = setsockopt(descriptor, CInt(level), name, &value, socklen_t(MemoryLayout<CInt>.size))
        }
        // Disable fragmentation, which is bad for both gossip and routers: a datagram above the path MTU is
        // dropped. IPv6 routers never fragment, and IPv6 always carries 1,232 bytes.
        set(Int(IPPROTO_IP), IP_MTU_DISCOVER, Int(IP_PMTUDISC_PROBE))
        if isIPv6 { set(Int(IPPROTO_IPV6), IPV6_V6ONLY, 0) }
        for option in options { set(Int(SOL_SOCKET), option, 1) }
        let result = address.withSockAddr { Glibc.bind(descriptor, $0, socklen_t($1)) }
        guard result == 0 else {
            let error = IOError(errnoCode: errno, reason: "bind \(address)")
            close(descriptor)
            throw error
        }
        return descriptor
    }

    private static func localPort(of descriptor: CInt) -> Int? {
        var storage = sockaddr_in6()
        var count = socklen_t(MemoryLayout<sockaddr_in6>.size)
        let result = withUnsafeMutablePointer(to: &storage) {
            $0.withMemoryRebound(to: sockaddr.self, capacity: 1) { getsockname(descriptor, $0, &count) }
        }
        // The port is at the same offset in both address families.
        return result == 0 ? Int(UInt16(bigEndian: storage.sin6_port)) : nil
    }

    /// Sends one datagram immediately or not at all; never blocks.
    /// - Returns: whether the system accepted the datagram.
    package func send(_ bytes: [UInt8], to endpoint: Endpoint) -> Bool {
        guard let address = endpoint.socketAddress(isIPv6: isIPv6) else { return false }
        return send(bytes, to: address)
    }

    func send(_ bytes: [UInt8], to address: SocketAddress) -> Bool {
        Self.send(bytes, to: address, from: descriptor)
    }

    static func send(_ bytes: [UInt8], to address: SocketAddress, from descriptor: CInt) -> Bool {
        address.withSockAddr { pointer, count in
            sendto(
                descriptor, bytes, bytes.count, Int32(MSG_DONTWAIT) | Int32(MSG_NOSIGNAL),
                pointer, socklen_t(count)) == bytes.count
        }
    }
}

extension Endpoint {
    private static let mappedPrefix = [UInt8](repeating: 0, count: 10) + [0xff, 0xff]

    /// Converts a socket address, treating IPv4-mapped IPv6 as IPv4. Returns nil for other families and for
    /// port 0.
    package init?(_ address: SocketAddress) {
        let port: in_port_t
        var bytes: [UInt8]
        switch address {
        case .v4(let address):
            port = UInt16(bigEndian: address.address.sin_port)
            bytes = withUnsafeBytes(of: address.address.sin_addr) { Array($0) }
        case .v6(let address):
            port = UInt16(bigEndian: address.address.sin6_port)
            bytes = withUnsafeBytes(of: address.address.sin6_addr) { Array($0) }
            if bytes.starts(with: Self.mappedPrefix) { bytes.removeFirst(Self.mappedPrefix.count) }
        default: return nil
        }
        self.init(address: bytes, port: port)
    }

    /// Returns the address for use with an IPv4 or dual-stack IPv6 socket, or nil if that socket cannot reach
    /// it.
    package func socketAddress(isIPv6: Bool) -> SocketAddress? {
        guard isIPv6 || address.count == 4 else { return nil }
        let bytes = isIPv6 && address.count == 4 ? Self.mappedPrefix + address : address
        return try? SocketAddress(packedIPAddress: ByteBuffer(bytes: bytes), port: Int(port))
    }
}
