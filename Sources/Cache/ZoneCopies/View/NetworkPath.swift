internal import Glibc
internal import Gossip
internal import PeerExchange

/// How this machine's packets reach an address.
enum NetworkPath: Hashable, Sendable {
    case ownMachine
    /// The address belongs to a subnet to which this machine is directly connected.
    case onLink
    case routed
    /// The packets pass through the tunnel or point-to-point device with this name.
    case tunneled(String)

    /// Looks up the path without sending anything. Returns nil if there is no route.
    init?(to endpoint: Endpoint) {
        guard let source = endpoint.sourceAddress else { return nil }
        var list: UnsafeMutablePointer<ifaddrs>?
        guard getifaddrs(&list) == 0, let first = list else { return nil }
        defer { freeifaddrs(list) }
        self = source == endpoint.address || source.count == 4 && source[0] == 127 ? .ownMachine : .routed
        guard self == .routed else { return }
        for entry in sequence(first: first.pointee, next: { $0.ifa_next?.pointee })
        where Endpoint.bytes(of: entry.ifa_addr) == source {
            let device = String(cString: entry.ifa_name)
            let isTunnel = entry.ifa_flags & UInt32(IFF_POINTOPOINT | IFF_NOARP) != 0
            if isTunnel || access("/sys/class/net/\(device)/tun_flags", F_OK) == 0 {
                self = .tunneled(device)
                return
            }
            guard let mask = Endpoint.bytes(of: entry.ifa_netmask), mask.count == endpoint.address.count
            else {
                continue
            }
            if mask.indices.allSatisfy({ (source[$0] ^ endpoint.address[$0]) & mask[$0] == 0 }) {
                self = .onLink
            }
        }
    }
}
