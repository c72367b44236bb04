import Glibc
import NIOCore

/// Sends beacons on the machine's LANs: to the broadcast address with IPv4, and to all nodes of the link with IPv6.
/// Neither needs a route.
struct BeaconSocket: Sendable {
    private struct Source {
        let endpoint: Endpoint
        let interface: Int
    }

    /// The maximum number of addresses from which one round is sent.
    private static let sourceLimit = 8

    /// The address and port of the gossip socket.
    let bound: Endpoint
    /// Returns whether to use the interface with this name.
    let usesInterface: @Sendable (String) -> Bool

    /// Binds the socket that a node needs to receive beacons if it listens on one address.
    /// - Returns: nil if the gossip socket receives them, or if the address is not on a LAN.
    func listen(loop: any EventLoop, inbox: Inbox) async throws -> DatagramSocket? {
        guard !bound.isWildcard, let source = sources(preferring: []).first,
            let address = Self.destination(of: source, port: bound.port)
        else { return nil }
        // Other nodes on this machine may bind the same broadcast address.
        return try await DatagramSocket.bind(to: address, options: [SO_REUSEADDR], loop: loop, inbox: inbox)
    }

    /// Sends a beacon from each address to each port; never blocks.
    /// - Parameter seal: returns the datagram for an address of this node.
    /// - Returns: the number of datagrams that the system accepted.
    func send(to ports: [UInt16], preferring advertised: [Endpoint], seal: (Endpoint) -> [UInt8]) -> Int {
        sources(preferring: advertised).reduce(0) { count, source in
            count + Self.send(from: source, to: ports) { seal(source.endpoint) }
        }
    }

    /// Sends datagrams from each address to each port.
    ///
    /// A stateful firewall does not relate an answer to a broadcast, so the sockets use those ports too, which the
    /// operator has opened. If one is taken, any port does.
    /// - Returns: the sockets on which `inbox` receives the answers. The caller closes them.
    func ask(_ datagrams: [[UInt8]], at ports: [UInt16], loop: any EventLoop, inbox: Inbox) async
        -> [DatagramSocket]
    {
        var sockets: [DatagramSocket] = []
        for source in sources(preferring: []) {
            for port in ports {
                guard let destination = Self.destination(of: source, port: port),
                    let socket = await Self.bind(source, preferring: port, loop: loop, inbox: inbox)
                else { continue }
                sockets.append(socket)
                for datagram in datagrams { _ = socket.send(datagram, to: destination) }
            }
        }
        return sockets
    }

    private static func bind(_ source: Source, preferring port: UInt16, loop: any EventLoop, inbox: Inbox)
        async
        -> DatagramSocket?
    {
        for port in [Int(port), 0] {
            guard let local = try? SocketAddress(ipAddress: source.endpoint.host, port: port),
                let socket = try? await DatagramSocket.bind(
                    to: local, options: [SO_BROADCAST], loop: loop, inbox: inbox)
            else { continue }
            return socket
        }
        return nil
    }

    private func sources(preferring advertised: [Endpoint]) -> [Source] {
        let sources = ((try? System.enumerateDevices()) ?? []).compactMap { device -> Source? in
            // Loopback interfaces and tunnels have no neighbors, and a tunnel may be metered.
            guard device.multicastSupported, device.pointToPointDestinationAddress == nil,
                usesInterface(device.name), let host = device.address?.ipAddress,
                let endpoint = Endpoint(host: host, port: bound.port), !endpoint.isLoopback,
                !endpoint.needsScope
            else { return nil }
            let isBound =
                bound.isWildcard ? endpoint.address.count <= bound.address.count : endpoint == bound
            return isBound ? Source(endpoint: endpoint, interface: device.interfaceIndex) : nil
        }
        // One address of each family on each interface is enough.
        var seen: Set<[Int]> = []
        let ordered = sources.filter { advertised.contains($0.endpoint) } + sources
        return Array(
            ordered.filter { seen.insert([$0.interface, $0.endpoint.address.count]).inserted }
                .prefix(Self.sourceLimit))
    }

    private static func destination(of source: Source, port: UInt16) -> SocketAddress? {
        let isIPv6 = source.endpoint.address.count == 16
        let address = try? SocketAddress(ipAddress: isIPv6 ? "ff02::1" : "255.255.255.255", port: Int(port))
        guard case .v6(let group) = address else { return address }
        var scoped = group.address
        scoped.sin6_scope_id = UInt32(clamping: source.interface)
        return SocketAddress(scoped, host: "")
    }

    /// Binding a socket to the address selects both the interface and the source address that the beacon is sealed
    /// for.
    private static func send(from source: Source, to ports: [UInt16], seal: () -> [UInt8]) -> Int {
        guard let local = try? SocketAddress(ipAddress: source.endpoint.host, port: 0),
            let descriptor = try? DatagramSocket.open(local, options: [SO_BROADCAST])
        else { return 0 }
        defer { close(descriptor) }
        return ports.count { port in
            destination(of: source, port: port).map { DatagramSocket.send(seal(), to: $0, from: descriptor) }
                ?? false
        }
    }
}

extension Endpoint {
    fileprivate var isWildcard: Bool { address.allSatisfy { $0 == 0 } }

    /// Whether this is a link-local IPv6 address, which an `Endpoint` cannot reach because it names no interface.
    fileprivate var needsScope: Bool {
        address.count == 16 && address[0] == 0xfe && address[1] & 0xc0 == 0x80
    }
}
