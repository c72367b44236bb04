/// A node's settings for gossip, which follows SWIM (Das, Gupta, Motivala 2002) and Lifeguard (Dadgar,
/// Phillips, Currey 2017). The defaults are those listed in Sources/Gossip/wire-formats.md.
public struct GossipConfiguration: Sendable {
    /// A node that is contacted at startup to discover the other members.
    public struct Seed: Hashable, Sendable {
        public let endpoint: Endpoint
        /// The node expected at the endpoint, or nil to accept any member.
        public let node: NodeID?

        public init(endpoint: Endpoint, node: NodeID? = nil) {
            (self.endpoint, self.node) = (endpoint, node)
        }
    }

    /// The addresses that this node advertises; at least one.
    public var endpoints: [Endpoint]
    public var seeds: [Seed]
    /// The ports of the seeds that are given by host name, and are missing from `seeds` while DNS is down.
    public var namedSeedPorts: [UInt16] = []
    /// The other zones in order of distance, nearest first.
    public var zoneOrder: [Zone]
    public var software: String

    public var probeInterval: Duration = .seconds(1)
    /// The timeout of a direct probe, after which indirect probes are sent.
    public var probeTimeout: Duration = .milliseconds(500)
    public var indirectProbes = 3
    /// The interval between probes of other zones, counted across all members of a zone.
    public var farProbeInterval: Duration = .seconds(15)
    public var gossipInterval: Duration = .milliseconds(200)
    public var fanout = 3
    /// The gossip interval between zones.
    public var farGossipInterval: Duration = .milliseconds(500)
    public var farFanout = 2
    /// The minimum suspicion timeout for up to ten members, and its increase for each tenfold growth of the
    /// cluster.
    public var suspicion: Duration = .seconds(3)
    public var suspicionGrowth: Duration = .seconds(1)
    /// The maximum suspicion timeout, as a multiple of the minimum.
    public var suspicionStretch = 6
    /// The number of independent accusers that reduce a suspicion timeout to its minimum.
    public var accusers = 3
    public var healthLimit = 8
    /// The interval between full membership syncs with a random member.
    public var exchangeInterval: Duration = .seconds(60)
    /// The interval between membership syncs with other zones, counted across all members of a zone.
    public var farExchangeInterval: Duration = .seconds(900)
    /// The interval between rounds of attempts to contact dead members.
    public var retryInterval: Duration = .seconds(10)
    public var memberLimit = 16_384
    /// The number of datagrams per second accepted from one member, and also the burst size.
    public var datagramRate = 2_000
    /// The number of record signatures per second verified for one member; each takes about 150 us.
    public var recordRate = 100
    /// The timeout of an owner query, after which the second owner is queried. A busy owner needs as long to
    /// respond as it does for a probe, and a timeout can cost a second download from upstream.
    public var ownerTimeout: Duration = .milliseconds(500)
    public var leaseTime: Duration = .seconds(5)

    /// Whether datagrams are encrypted. False only in simulations of very many nodes.
    package var sealsDatagrams = true
    /// Shared by the nodes of a simulation, so that each signature is verified once.
    package var memo: SignatureCache?

    // Settings that imitate a later version. Only tests change them.
    /// The protocol versions (Sources/Gossip/wire-formats.md) that this node supports.
    package var protocols = GossipConfiguration.supportedProtocols
    /// The extension fields of this node's record.
    package var recordExtra: [UInt8]
    /// Messages appended to each datagram that has room for them.
    package var trailer: [UInt8] = []

    /// - Parameters:
    ///   - name: the node's display name, limited to the characters of host names.
    ///   - isParent: whether the node fetches content for members that miss it in their caches.
    public init(
        endpoints: [Endpoint], seeds: [Seed] = [], zoneOrder: [Zone] = [], name: String = "",
        isParent: Bool = false, software: String = "edgenode"
    ) {
        precondition(!endpoints.isEmpty, "a node is reached somewhere")
        (self.endpoints, self.seeds, self.zoneOrder, self.software) = (endpoints, seeds, zoneOrder, software)
        recordExtra = MemberRecord.extra(name: name, isParent: isParent)
    }

    /// Sets `MemberRecord.names` of the node's records.
    package mutating func announce(names: [UInt8]) {
        recordExtra = MemberRecord.extra(recordExtra, names: names)
    }
}

extension GossipConfiguration {
    public static let supportedProtocols: ClosedRange<UInt8> = 1...1
}
