import Glibc
import NIOPosix

/// Resolves host names on a thread that may block.
package protocol HostResolver: Sendable {
    /// Returns all addresses of `host`, or an empty array if it has none or the lookup failed.
    func addresses(of host: String) async -> [NetworkAddress]
}

/// The system's resolver.
package struct SystemHostResolver: HostResolver {
    package init() {}

    package func addresses(of host: String) async -> [NetworkAddress] {
        if let literal = NetworkAddress(host) { return [literal] }
        let found = try? await NIOThreadPool.singleton.runIfActive { Self.lookUp(host) }
        return found ?? []
    }

    /// Blocks until the name servers respond. Returns an empty array if the lookup fails.
    package static func lookUp(_ host: String) -> [NetworkAddress] { resolve(host).addresses }

    /// Like `lookUp`, but also returns the result of getaddrinfo(3).
    package static func resolve(_ host: String) -> (addresses: [NetworkAddress], status: Int32) {
        var hints = addrinfo()
        hints.ai_socktype = Int32(SOCK_STREAM.rawValue)
        var list: UnsafeMutablePointer<addrinfo>?
        let status = getaddrinfo(host, nil, &hints, &list)
        guard status == 0 else { return ([], status) }
        defer { freeaddrinfo(list) }
        var addresses: [NetworkAddress] = []
        var entry = list
        while let current = entry?.pointee {
            entry = current.ai_next
            guard let address = current.ai_addr else { continue }
            let bytes: [UInt8]
            switch current.ai_family {
            case AF_INET:
                bytes = address.withMemoryRebound(to: sockaddr_in.self, capacity: 1) { pointer in
                    withUnsafeBytes(of: pointer.pointee.sin_addr) { Array($0) }
                }
            case AF_INET6:
                bytes = address.withMemoryRebound(to: sockaddr_in6.self, capacity: 1) { pointer in
                    withUnsafeBytes(of: pointer.pointee.sin6_addr) { Array($0) }
                }
            default: continue
            }
            if let parsed = NetworkAddress(bytes: bytes) { addresses.append(parsed) }
        }
        return (addresses, status)
    }
}
