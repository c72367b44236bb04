internal import Glibc
internal import Gossip

/// How this machine's packets reach an address.
enum NetworkPath: Hashable, Sendable {
    /// The address belongs to this machine or to a subnet to which it is directly connected.
    case onLink
    case routed
    /// The packets pass through the tunnel or point-to-point device with this name.
    case tunneled(String)

    /// Looks up the path without sending anything. Returns nil if there is no route.
    init?(to endpoint: Endpoint) {
        guard let source = Self.source(for: endpoint) else { return nil }
        var list: UnsafeMutablePointer<ifaddrs>?
        guard getifaddrs(&list) == 0, let first = list else { return nil }
        defer { freeifaddrs(list) }
        self = source == endpoint.address ? .onLink : .routed
        guard self == .routed else { return }
        for entry in sequence(first: first.pointee, next: { $0.ifa_next?.pointee })
        where Self.bytes(of: entry.ifa_addr) == source {
            let device = String(cString: entry.ifa_name)
            let isTunnel = entry.ifa_flags & UInt32(IFF_POINTOPOINT | IFF_NOARP) != 0
            if isTunnel || access("/sys/class/net/\(device)/tun_flags", F_OK) == 0 {
                self = .tunneled(device)
                return
            }
            guard let mask = Self.bytes(of: entry.ifa_netmask), mask.count == endpoint.address.count else {
                continue
            }
            if mask.indices.allSatisfy({ (source[$0] ^ endpoint.address[$0]) & mask[$0] == 0 }) {
                self = .onLink
            }
        }
    }

    /// Returns the source address that the routing table selects for a destination.
    private static func source(for endpoint: Endpoint) -> [UInt8]? {
        var hints = addrinfo()
        (hints.ai_flags, hints.ai_socktype) = (AI_NUMERICHOST | AI_NUMERICSERV, Int32(SOCK_DGRAM.rawValue))
        var found: UnsafeMutablePointer<addrinfo>?
        guard getaddrinfo(endpoint.host, "\(endpoint.port)", &hints, &found) == 0, let target = found?.pointee
        else { return nil }
        defer { freeaddrinfo(found) }
        let probe = socket(target.ai_family, target.ai_socktype | Int32(SOCK_CLOEXEC.rawValue), 0)
        guard probe >= 0 else { return nil }
        defer { close(probe) }
        guard connect(probe, target.ai_addr, target.ai_addrlen) == 0 else { return nil }
        // The destination's buffer has the right size for the source.
        var length = target.ai_addrlen
        return getsockname(probe, target.ai_addr, &length) == 0 ? bytes(of: target.ai_addr) : nil
    }

    private static func bytes(of address: UnsafeMutablePointer<sockaddr>?) -> [UInt8]? {
        guard let address else { return nil }
        let raw = UnsafeRawPointer(address)
        switch Int32(address.pointee.sa_family) {
        case AF_INET: return withUnsafeBytes(of: raw.load(as: sockaddr_in.self).sin_addr) { Array($0) }
        case AF_INET6: return withUnsafeBytes(of: raw.load(as: sockaddr_in6.self).sin6_addr) { Array($0) }
        default: return nil
        }
    }
}
