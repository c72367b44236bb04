package import Glibc
package import Gossip

/// What the kernel can tell about the path to an endpoint.
extension Endpoint {
    enum Handshake {
        case pending
        case failed
        case done(roundTrip: Duration)
    }

    /// Returns the source address that the routing table selects. Sends nothing.
    package var sourceAddress: [UInt8]? {
        guard let descriptor = connectSocket(SOCK_DGRAM) else { return nil }
        defer { close(descriptor) }
        var (storage, length) = (sockaddr_storage(), socklen_t(MemoryLayout<sockaddr_storage>.size))
        return withUnsafeMutablePointer(to: &storage) { pointer in
            pointer.withMemoryRebound(to: sockaddr.self, capacity: 1) {
                getsockname(descriptor, $0, &length) == 0 ? Self.bytes(of: $0) : nil
            }
        }
    }

    /// Opens and closes a TCP connection, and returns the round trip of its handshake, or nil if it fails. The two
    /// kernels time it, so the load of the machines has no effect.
    package func handshakeTime(within timeout: Duration) async -> Duration? {
        guard let descriptor = connectSocket(SOCK_STREAM) else { return nil }
        defer { close(descriptor) }
        let deadline = ContinuousClock.now + timeout
        while !Task.isCancelled {
            switch Self.handshake(of: descriptor) {
            case .done(let roundTrip): return roundTrip
            case .pending where .now < deadline: break
            case .pending, .failed: return nil
            }
            try? await Task.sleep(for: .milliseconds(10))
        }
        return nil
    }

    static func handshake(of descriptor: Int32) -> Handshake {
        var (info, length) = (tcp_info(), socklen_t(MemoryLayout<tcp_info>.size))
        guard getsockopt(descriptor, Int32(IPPROTO_TCP), TCP_INFO, &info, &length) == 0 else {
            return .failed
        }
        guard Int(info.tcpi_state) != TCP_SYN_SENT else { return .pending }
        return info.tcpi_rtt > 0 ? .done(roundTrip: .microseconds(info.tcpi_rtt)) : .failed
    }

    /// Returns a nonblocking socket that is connected or connecting. The caller closes it.
    /// - Parameter prepare: sets the socket's options.
    func connectSocket(_ type: __socket_type, prepare: (Int32) -> Void = { _ in }) -> Int32? {
        var hints = addrinfo()
        (hints.ai_flags, hints.ai_socktype) = (AI_NUMERICHOST | AI_NUMERICSERV, Int32(type.rawValue))
        var found: UnsafeMutablePointer<addrinfo>?
        guard getaddrinfo(host, "\(port)", &hints, &found) == 0, let target = found?.pointee else {
            return nil
        }
        defer { freeaddrinfo(found) }
        let flags = Int32(SOCK_CLOEXEC.rawValue | SOCK_NONBLOCK.rawValue)
        let descriptor = socket(target.ai_family, target.ai_socktype | flags, 0)
        guard descriptor >= 0 else { return nil }
        prepare(descriptor)
        if connect(descriptor, target.ai_addr, target.ai_addrlen) == 0 || errno == EINPROGRESS {
            return descriptor
        }
        close(descriptor)
        return nil
    }

    /// Returns the IP address in a socket address, or nil for another family.
    package static func bytes(of address: UnsafeMutablePointer<sockaddr>?) -> [UInt8]? {
        guard let address else { return nil }
        let raw = UnsafeRawPointer(address)
        switch Int32(address.pointee.sa_family) {
        case AF_INET: return withUnsafeBytes(of: raw.load(as: sockaddr_in.self).sin_addr) { Array($0) }
        case AF_INET6: return withUnsafeBytes(of: raw.load(as: sockaddr_in6.self).sin6_addr) { Array($0) }
        default: return nil
        }
    }
}
