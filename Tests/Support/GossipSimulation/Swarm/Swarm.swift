import FetchPlanning
import Gossip
import PeerExchange

/// Simulates the nodes of one zone that pull one layer at once (Sources/Cache/sources.md).
///
/// The decisions are the product's: `LeaseTable`, `SourceRanking`, `SourceSelection` and `FetchPlan`. The links, the
/// calls between nodes and the piece list are models, with the product's limits and timeouts.
package final class Swarm {
    package struct Settings: Sendable {
        package var nodes = 100
        package var size: Int64 = 1_000_000_000
        /// The rates of the zone's WAN link and of each node's link to the switch, in bits per second.
        package var wan = 100e6
        package var lan = 1e9
        /// The time until the upstream begins a response.
        package var firstByte = Duration.milliseconds(50)
        /// The clients start at random times within this span.
        package var spread = Duration.milliseconds(100)
        /// When the lease holder is switched off.
        package var loss: Duration?
        package var seed: UInt64 = 1

        package init() {}

        /// Reads the arguments of `GossipTrace swarm`.
        package init?(_ numbers: [Double]) {
            guard (5...6).contains(numbers.count), numbers.allSatisfy((1...1e6).contains) else { return nil }
            (nodes, size) = (Int(numbers[0]), Int64(numbers[1] * 1e6))
            (wan, lan, seed) = (numbers[2] * 1e6, numbers[3] * 1e6, UInt64(numbers[4]))
            loss = numbers.dropFirst(5).first.map { .seconds($0) }
        }
    }

    package struct Outcome: Equatable, Sendable, CustomStringConvertible {
        /// The time until the last node had the layer.
        package let seconds: Double
        /// The time in which one copy crosses the WAN link.
        package let bound: Double
        package let upstreamCopies: Double
        /// The copies that the busiest node has sent, and those that the average node has received.
        package let busiestCopies: Double
        package let receivedCopies: Double
        /// The nodes that are on and lack the layer.
        package let unfinished: Int
        /// The transfers from peers that ended early.
        package let restarts: Int

        package var description: String {
            """
            {"seconds": \(seconds), "bound": \(bound), "upstream_copies": \(upstreamCopies), \
            "busiest_copies": \(busiestCopies), "received_copies": \(receivedCopies), \
            "unfinished": \(unfinished), "restarts": \(restarts)}
            """
        }
    }

    static let layer = InventoryID(rawValue: 1)
    static let leaseTime = Duration.seconds(5)
    /// How long the zone takes to learn that a node has the layer.
    private static let inventoryDelay = Duration.milliseconds(500)
    private static let upstreamSlice: Int64 = 256 << 10

    let settings: Settings
    let network: SwitchedNetwork
    let pieceCount: Int
    var random: GossipRandom
    var restarts = 0
    private(set) var nodes: [SwarmNode] = []
    private(set) var byID: [NodeID: SwarmNode] = [:]
    private(set) var zone: Set<NodeID> = []
    /// The nodes whose inventories are known to have the layer.
    private(set) var holders: [SwarmNode] = []
    private var leases = LeaseTable()
    /// The nodes that the upstream is sending to, in the order of their turns on the WAN link.
    private var downloading: [SwarmNode] = []
    private var upstreamBytes: Int64 = 0
    private var unfinished: Int

    private init(_ settings: Settings) {
        self.settings = settings
        network = SwitchedNetwork(count: settings.nodes, rate: settings.lan)
        pieceCount = PieceList.pieceCount(of: settings.size)
        unfinished = settings.nodes
        var seeds = SimulationRandom(seed: settings.seed)
        random = GossipRandom(seed: seeds.bytes(GossipRandom.seedByteCount))
        for number in 0..<settings.nodes {
            guard let id = NodeID(bytes: seeds.bytes(NodeID.byteCount)) else { continue }
            let node = SwarmNode(number, id, in: self)
            nodes.append(node)
            byID[id] = node
            network.after(settings.spread * Double.random(in: 0...1, using: &seeds)) { node.start() }
        }
        zone = Set(byID.keys)
        if let loss = settings.loss { network.after(loss) { [unowned self] in loseLeaseHolder() } }
    }

    package static func run(_ settings: Settings) -> Outcome { Swarm(settings).run() }

    private var wanRate: Double { settings.wan / 8 * SwitchedNetwork.efficiency }

    private func run() -> Outcome {
        let size = Double(settings.size)
        let limit = GossipTime() + .seconds(60 + 20 * size / wanRate)
        while unfinished > 0, network.step(until: limit) {}
        let sent = nodes.map { Double(network.sent(by: $0.number)) / size }
        return Outcome(
            seconds: (network.now - GossipTime()) / .seconds(1), bound: size / wanRate,
            upstreamCopies: Double(upstreamBytes) / size, busiestCopies: sent.max() ?? 0,
            receivedCopies: sent.reduce(0, +) / Double(max(1, nodes.count - 1)), unfinished: unfinished,
            restarts: restarts)
    }

    private func loseLeaseHolder() {
        guard let tag = leases.holder(of: Self.layer, now: network.now) else { return }
        network.switchOff(Int(tag.rawValue))
        unfinished -= 1
    }

    func finished(_ node: SwarmNode) {
        unfinished -= 1
        network.after(Self.inventoryDelay) { [unowned self] in holders.append(node) }
    }

    // MARK: the owner

    /// Answers as `OwnerQueries` does. The owner never fails.
    func askOwner(
        by node: SwarmNode, wantsLease: Bool = true, suspecting: NodeID? = nil,
        then use: @escaping (OwnerResponse.Lease, _ fetchers: [NodeID], _ holders: [NodeID]) -> Void
    ) {
        network.after(SwitchedNetwork.latency * 2) { [unowned self] in
            guard node.isOn else { return }
            let (layer, now) = (Self.layer, network.now)
            var lease = OwnerResponse.Lease.notAsked
            if wantsLease {
                if let tag = leases.holder(of: layer, now: now), tag != node.tag {
                    let holder = nodes[Int(tag.rawValue)]
                    let verdict = leases.examine(
                        layer, isSuspected: suspecting == holder.id, lastHeard: holder.isOn ? now : nil,
                        now: now)
                    if case .ends = verdict { leases.release(layer, by: tag) }
                }
                let holder = leases.ask(layer, by: node.tag, for: Self.leaseTime, now: now)
                lease =
                    holder == node.tag
                    ? .granted(Self.leaseTime) : .leased(by: nodes[Int(holder.rawValue)].id)
            }
            let fetchers = leases.fetchers(of: layer, for: node.tag, now: now)
            let last = leases.lastHolder(of: layer, now: now).flatMap {
                $0 == node.tag ? nil : nodes[Int($0.rawValue)]
            }
            let known = (holders + [last].compactMap(\.self)).map(\.id)
            use(lease, fetchers.map { nodes[Int($0.rawValue)].id }, known)
        }
    }

    func release(by node: SwarmNode) { leases.end(Self.layer, by: node.tag, now: network.now) }

    // MARK: the upstream

    func download(by node: SwarmNode) {
        network.after(settings.firstByte) { [unowned self] in
            node.begin()
            downloading.append(node)
            if downloading.count == 1 { sendSlice() }
        }
    }

    /// Sends the next bytes of the first gap of the node whose turn it is.
    private func sendSlice() {
        downloading.removeAll { !$0.isOn || $0.isComplete }
        guard let node = downloading.first, let gap = node.present.missing(in: 0..<settings.size).first else {
            return
        }
        let slice = gap.lowerBound..<min(gap.upperBound, gap.lowerBound + Self.upstreamSlice)
        network.after(.seconds(Double(slice.count) / wanRate)) { [unowned self] in
            upstreamBytes += Int64(slice.count)
            if node.isOn { node.write(slice) }
            downloading.append(downloading.removeFirst())
            sendSlice()
        }
    }
}
