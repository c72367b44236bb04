import Gossip
import Logging
import NIOCore
import NIOPosix
import NodeConfig
import PeerExchange
import Support
import Upstream

/// The currently known addresses of this node and its seeds. They change over time: interfaces get addresses
/// late or get new ones, and host names resolve only once a DNS server responds.
package struct ClusterAddresses: Sendable {
    /// A member that this node reaches.
    private struct Member {
        let endpoint: Endpoint
        let isOfZone: Bool
    }

    /// The addresses of this machine that the cluster uses.
    private struct Usage {
        var addresses: [[UInt8]] = []
        /// False while a member on a LAN may still show a better address.
        var isFinal = false
    }

    /// The number of routes that one check looks up.
    private static let routeLimit = 16
    /// The interval between checks.
    private static let pause = Duration.seconds(10)
    /// The interval between checks while no interface has an address, no member is reachable, or the first member
    /// is yet to show which interface leads to it.
    private static let shortPause = Duration.seconds(1)

    private let settings: ClusterSettings
    private let port: UInt16
    /// The seeds at startup.
    let initial: [(address: String, node: NodeID?)]
    /// Like `names`, shared by all copies of this value.
    private let seeds: Watched<[(address: String, node: NodeID?)]>
    /// The last resolved addresses of each seed host name. A host can have several, both IPv4 and IPv6.
    private let names = Watched<[String: [Endpoint]]>([:])

    package init(_ settings: ClusterSettings, seeds: [(address: String, node: NodeID?)] = []) {
        self.settings = settings
        port = UInt16(clamping: settings.listen.port)
        (initial, self.seeds) = (seeds, Watched(seeds))
    }

    func replaceSeeds(_ new: [(address: String, node: NodeID?)]) { seeds.update { $0 = new } }

    /// Returns the IPv4 and IPv6 endpoints at which peers reach this node. The result is empty while the node
    /// listens on no interface address other than loopback.
    /// - Parameters:
    ///   - told: the endpoints already advertised. Each is kept for as long as an interface has its address,
    ///     unless the seeds show that the cluster uses another one.
    ///   - interfaces: the machine's addresses, in interface order.
    package func own(told: [Endpoint] = [], among interfaces: [String] = NetworkInterfaces.addresses)
        -> [Endpoint]
    {
        own(told: told, among: interfaces, inUse: inUse(among: interfaces, by: []).addresses)
    }

    /// Returns the addresses that a token lists for this node. While neither a seed nor a member shows which of
    /// several interfaces leads to the others, it lists them all.
    /// - Parameter report: that of the running node.
    package func forToken(_ report: ClusterSummary?) -> [String] {
        let interfaces = NetworkInterfaces.addresses
        let met = (report?.peers ?? []).filter { $0.state == "alive" }.compactMap { peer in
            Endpoint(parsing: peer.address).map { Member(endpoint: $0, isOfZone: peer.zone == report?.zone) }
        }
        let inUse = inUse(among: interfaces, by: met).addresses
        let told = [report.flatMap { Endpoint(parsing: $0.address) }].compactMap(\.self)
        let own = own(told: told, among: interfaces, inUse: inUse)
        guard let first = own.first(where: { inUse.contains($0.address) }) ?? own.first else { return [] }
        let others = inUse.contains(first.address) ? [] : choices(among: interfaces)
        return ([first] + others.filter { $0 != first && $0.address.count == first.address.count })
            .map(\.description)
    }

    /// The endpoints among which `own` chooses. It is empty if the settings name the address.
    private func choices(among interfaces: [String]) -> [Endpoint] {
        guard settings.advertise == nil, ["0.0.0.0", "::"].contains(settings.listen.host) else { return [] }
        return NetworkInterfaces.outward(interfaces).compactMap { Endpoint(host: $0, port: port) }
    }

    /// Returns this machine's addresses that the cluster uses: its own among the seeds, or else those that lead to the
    /// members on a LAN, or else to other members, or else those on the seeds' networks. A route to another zone does not
    /// count, because it may be a VPN that the node's clients and neighbors do not use.
    private func inUse(among interfaces: [String], by members: [Member]) -> Usage {
        let own = choices(among: interfaces).map(\.address)
        func sources(toward endpoints: [Endpoint]) -> [[UInt8]] {
            // Machines behind a hypervisor's NAT all have the same address.
            endpoints.filter { !own.contains($0.address) }.prefix(Self.routeLimit).compactMap(\.sourceAddress)
                .filter(own.contains)
        }
        let configured = settings.seeds.compactMap { Endpoint(parsing: "\($0)") }
        let listed = (configured + known.filter { $0.node == nil }.map(\.endpoint)).map(\.address)
            .filter(own.contains)
        guard listed.isEmpty, !own.isEmpty else { return Usage(addresses: listed, isFinal: true) }
        let zone = members.filter(\.isOfZone)
        let attached = (zone.isEmpty ? members : zone).map(\.endpoint).prefix(Self.routeLimit)
            .filter { NetworkInterfaces.isNeighbor($0.host) }
        let tunnels = Self.tunnelAddresses
        let onLAN = sources(toward: attached).filter { !tunnels.contains($0) }
        guard onLAN.isEmpty else { return Usage(addresses: onLAN, isFinal: true) }
        let near =
            zone
            + members.filter { !$0.isOfZone }.prefix(Self.routeLimit)
            .filter { NetworkInterfaces.isNeighbor($0.endpoint.host) }
        let routed = sources(toward: near.map(\.endpoint))
        guard routed.isEmpty else { return Usage(addresses: routed) }
        let seeds = (configured + known.map(\.endpoint)).prefix(Self.routeLimit)
        return Usage(addresses: sources(toward: seeds.filter { NetworkInterfaces.isNeighbor($0.host) }))
    }

    /// The addresses of point-to-point interfaces, such as those of WireGuard and OpenVPN.
    private static var tunnelAddresses: [[UInt8]] {
        let devices = (try? System.enumerateDevices()) ?? []
        let names = Set(devices.filter { $0.pointToPointDestinationAddress != nil }.map(\.name))
        return devices.filter { names.contains($0.name) }
            .compactMap { $0.address?.ipAddress.flatMap { NetworkAddress($0) }?.bytes }
    }

    private func own(told: [Endpoint], among interfaces: [String], inUse: [[UInt8]]) -> [Endpoint] {
        // Both addresses are numeric at this point.
        if let given = settings.advertise {
            return [Endpoint(host: given.host, port: UInt16(clamping: given.port))].compactMap(\.self)
        }
        let families: [Int]
        switch settings.listen.host {
        case "0.0.0.0": families = [4]
        case "::": families = [4, 16]
        default: return [Endpoint(host: settings.host, port: port)].compactMap(\.self)
        }
        return families.compactMap { size in
            let family = choices(among: interfaces).filter { $0.address.count == size }
            let used = family.filter { inUse.contains($0.address) }
            let candidates = used.isEmpty ? family : used
            return candidates.first(where: told.contains) ?? candidates.first
        }
    }

    /// The placeholder in this node's member record until it has an address. It reaches only the local
    /// machine.
    package var none: [Endpoint] { [Endpoint(host: "0.0.0.0", port: port)].compactMap(\.self) }

    /// The seeds with known addresses, one entry per address.
    package var known: [GossipConfiguration.Seed] {
        seeds.value.flatMap { seed in
            let endpoints = Endpoint(parsing: seed.address).map { [$0] } ?? names.value[seed.address] ?? []
            return endpoints.map { GossipConfiguration.Seed(endpoint: $0, node: seed.node) }
        }
    }

    private var named: [String] { seeds.value.map(\.address).filter { Endpoint(parsing: $0) == nil } }

    /// The ports of the seeds that are given by host name.
    var namedSeedPorts: [UInt16] {
        named.compactMap { try? ListenAddress(parsing: $0) }.filter { $0.host != "localhost" }
            .map { UInt16(clamping: $0.port) }
    }

    /// The addresses of the seeds that have a key.
    var knownByNode: [NodeID: Endpoint] {
        Dictionary(known.compactMap { seed in seed.node.map { ($0, seed.endpoint) } }) { first, _ in first }
    }

    /// Reports address changes to the gossip service until the task is cancelled.
    package func follow(_ gossip: GossipService, logger: Logger) async {
        if own().isEmpty {
            let isNarrow = settings.listen.host == "0.0.0.0"
            let remedy = isNarrow ? "; set cluster.listen = \"[::]:\(port)\" to listen on IPv6 too" : ""
            logger.warning(
                "no interface has an \(isNarrow ? "IPv4 " : "")address yet, so peers cannot reach this node\(remedy)"
            )
        }
        // The seeds may have been replaced since the gossip service was bound.
        let told = Watched(
            (
                own: gossip.certifiedRecord.record.endpoints,
                seeds: seeds.value.elementsEqual(initial, by: ==) ? known : []
            ))
        // The addresses that the members have confirmed. They change at most once, to a LAN, so that nodes with two
        // common networks do not follow each other from one to the other.
        let confirmed = Watched(Usage())
        @Sendable func tell() {
            let interfaces = NetworkInterfaces.addresses
            var usage = confirmed.value
            usage.addresses = usage.addresses.filter(choices(among: interfaces).map(\.address).contains)
            let met = gossip.members.filter { $0.state == .alive }.map {
                Member(endpoint: $0.endpoint, isOfZone: $0.zone == gossip.credentials.zone)
            }
            if usage.addresses.isEmpty || !usage.isFinal {
                let current = inUse(among: interfaces, by: met)
                if usage.addresses.isEmpty || current.isFinal {
                    usage = current
                    confirmed.update { $0 = met.isEmpty ? Usage() : current }
                }
            }
            told.update { told in
                let own = own(told: told.own, among: interfaces, inUse: usage.addresses)
                let now = (own: own.isEmpty ? told.own : own, seeds: known)
                guard now != told else { return }
                if now.own != told.own {
                    logger.notice(
                        "advertising this node at \(now.own.map(\.description).joined(separator: " and "))")
                }
                told = now
                gossip.setAddresses(now.own, seeds: now.seeds)
            }
        }
        // Lookups run apart, so that a dead DNS server cannot keep a new address from being advertised.
        async let resolving: Void = resolveSeeds(gossip, logger: logger, onChange: tell)
        while !Task.isCancelled {
            let current = seeds.value
            tell()
            let members = gossip.members
            let isCutOff = !members.isEmpty && !members.contains { $0.state == .alive }
            let hasChoice = choices(among: NetworkInterfaces.addresses).count { $0.address.count == 4 } > 1
            let isUnsettled = isCutOff || members.isEmpty && hasChoice || own().isEmpty
            await wait(isUnsettled ? Self.shortPause : Self.pause, orForChangeOf: current)
        }
        await resolving
    }

    private func wait(_ pause: Duration, orForChangeOf current: [(address: String, node: NodeID?)]) async {
        _ = try? await seeds.wait(within: pause) { !$0.elementsEqual(current, by: ==) }
    }

    /// Resolves the seeds' host names while no member is reachable, until the task is cancelled.
    private func resolveSeeds(_ gossip: GossipService, logger: Logger, onChange: @Sendable () -> Void) async {
        // An unresponsive DNS server blocks the resolving thread for a long time.
        let thread = NIOThreadPool(numberOfThreads: 1)
        defer { thread.shutdownGracefully { _ in } }
        var logged: Set<String> = []
        while !Task.isCancelled {
            let current = seeds.value
            // One live peer is enough to learn about all the others.
            let met = gossip.members.filter { $0.state == .alive }.map(\.endpoint)
            forget(besides: met)
            for name in met.isEmpty ? named : [] {
                guard let address = try? ListenAddress(parsing: name) else { continue }
                thread.start()
                let found = try? await thread.runIfActive { SystemHostResolver.lookUp(address.host) }
                if let found, !found.isEmpty {
                    record(found, of: name, port: address.port)
                    onChange()
                } else if logged.insert(name).inserted {
                    logger.warning("failed to resolve seed \(name); retrying")
                }
            }
            await wait(own().isEmpty ? Self.shortPause : Self.pause, orForChangeOf: current)
        }
    }

    /// Records the resolved addresses of a seed's host name. All of them are tried.
    package func record(_ addresses: [NetworkAddress], of name: String, port: Int) {
        let endpoints = addresses.compactMap { Endpoint(address: $0.bytes, port: UInt16(clamping: port)) }
        names.update { $0[name] = endpoints }
    }

    /// Drops a host name's other addresses once one of its addresses has reached a member.
    package func forget(besides met: [Endpoint]) {
        names.update { names in
            for (name, endpoints) in names {
                let good = endpoints.filter(met.contains)
                if !good.isEmpty { names[name] = good }
            }
        }
    }
}
