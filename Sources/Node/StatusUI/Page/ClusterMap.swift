import StatusReport
import Support

/// The part of the cluster that the status page draws: a few boxes with a few rows each, however large the cluster is.
struct ClusterMap: Equatable {
    /// A node, a server or a group of them, and the content that it has exchanged with this node.
    struct Row: Equatable {
        var name: String
        var detail: String
        var tone: Table.Tone
        var received: UInt64 = 0
        var sent: UInt64 = 0
    }

    struct Box: Equatable {
        var title: String
        var rows: [Row]
    }

    /// The order of nodes and zones: those with the most traffic, then those with failures, then the nearest.
    private struct Rank: Comparable {
        let bytes: Double
        let isAlive: Bool
        let roundTrip: Double
        let name: String

        static func < (one: Rank, other: Rank) -> Bool {
            if one.bytes != other.bytes { return one.bytes > other.bytes }
            if one.isAlive != other.isAlive { return other.isAlive }
            return (one.roundTrip, one.name) < (other.roundTrip, other.name)
        }
    }

    /// The most rows in this node's zone, and in each other zone.
    private static let (ownRowLimit, rowLimit) = (6, 3)
    /// The most boxes for other zones.
    private static let zoneLimit = 5

    let name: String
    /// This node's zone. The rows are its neighbors.
    let own: Box
    /// The other zones, followed by the parent, the upstreams and the clients.
    let others: [Box]
    /// Whether a row stands for several nodes.
    let isGrouped: Bool

    /// Returns nil if the node is not in a cluster.
    /// - Parameters:
    ///   - showsZone: whether the viewer may read the name of this node's zone even if no peer is in it.
    ///   - responseTime: returns the time until a server began its last response.
    init?(_ report: NodeStatusReport, zone: String, showsZone: Bool, responseTime: (String) -> Duration?) {
        guard let peers = report.node.peers else { return nil }
        var zones = Dictionary(grouping: peers, by: \.zone)
        let neighbors = zones.removeValue(forKey: zone) ?? []
        name = report.node.name ?? "this node"
        own = Box(
            title: showsZone || !neighbors.isEmpty ? "zone \(zone)" : "this zone",
            rows: Self.rows(neighbors, limit: Self.ownRowLimit))
        let sorted = zones.map { (name: $0.key, peers: $0.value, rank: Self.rank($0.value, $0.key)) }
            .sorted { $0.rank < $1.rank }
        let shown = sorted.count > Self.zoneLimit ? Self.zoneLimit - 1 : sorted.count
        var boxes = sorted.prefix(shown).map {
            Box(title: "zone \($0.name)", rows: Self.rows($0.peers, limit: Self.rowLimit))
        }
        let rest = sorted.dropFirst(shown).flatMap(\.peers)
        if !rest.isEmpty {
            boxes.append(
                Box(
                    title: "\(sorted.count - shown) more zones",
                    rows: [Self.group(rest, "\(rest.count) nodes")]))
        }
        isGrouped = boxes.reduce(own.rows.count) { $0 + $1.rows.count } < peers.count
        let served = UInt64(clamping: report.traffic.servedBytes)
        others =
            boxes + [true, false].compactMap { Self.servers(report, areParents: $0, responseTime) }
            + [Box(title: "clients", rows: [Row(name: "all clients", detail: "", tone: .soft, sent: served)])]
    }

    private static func rank(_ peers: [NodeStatus.Peer], _ name: String) -> Rank {
        var bytes = 0.0
        for peer in peers { bytes += Double(peer.receivedBytes) + Double(peer.sentBytes) }
        return Rank(
            bytes: bytes, isAlive: peers.allSatisfy { $0.state == "alive" },
            roundTrip: peers.compactMap(\.roundTripMilliseconds).min() ?? .infinity, name: name)
    }

    private static func rows(_ peers: [NodeStatus.Peer], limit: Int) -> [Row] {
        let sorted: [NodeStatus.Peer] = peers.map { (peer: $0, rank: rank([$0], $0.node)) }
            .sorted { $0.rank < $1.rank }.map(\.peer)
        let shown = sorted.count > limit ? limit - 1 : sorted.count
        let rest = Array(sorted.dropFirst(shown))
        return sorted.prefix(shown).map { peer in
            let time = peer.roundTripMilliseconds.map(Self.time) ?? "not measured"
            return Row(
                name: peer.name ?? String(peer.node.split(separator: ":").last?.prefix(12) ?? ""),
                detail: peer.state == "alive" ? "alive, \(time)" : peer.state, tone: tone(of: [peer]),
                received: peer.receivedBytes, sent: peer.sentBytes)
        } + (rest.isEmpty ? [] : [group(rest, "\(rest.count) more nodes")])
    }

    private static func group(_ peers: [NodeStatus.Peer], _ name: String) -> Row {
        let alive = peers.count { $0.state == "alive" }
        return Row(
            name: name, detail: alive == peers.count ? "all alive" : "\(peers.count - alive) not alive",
            tone: tone(of: peers), received: peers.reduce(0) { $0 &+ $1.receivedBytes },
            sent: peers.reduce(0) { $0 &+ $1.sentBytes })
    }

    private static func tone(of peers: [NodeStatus.Peer]) -> Table.Tone {
        if peers.allSatisfy({ $0.state == "alive" }) { return .good }
        return peers.allSatisfy { $0.state == "dead" } ? .bad : .warn
    }

    /// The node counts the bytes of all parents together, and those of all upstreams, so each kind has one row.
    private static func servers(
        _ report: NodeStatusReport, areParents: Bool, _ responseTime: (String) -> Duration?
    ) -> Box? {
        let kind = areParents ? "parent" : "upstream"
        let all = report.node.upstreams.filter { ($0.isParent == true) == areParents }
        let asked = all.filter { $0.detail != "not asked yet" || !$0.isHealthy }
        let servers = asked.isEmpty ? all : asked
        guard let first = servers.first else { return nil }
        let down = servers.count { !$0.isHealthy }
        let times = servers.compactMap { responseTime($0.name) }.map { $0 / .milliseconds(1) }
        var row = Row(
            name: servers.count == 1 ? first.configuredName : "\(servers.count) servers",
            detail: "", tone: .soft)
        if down > 0 {
            (row.detail, row.tone) = down == servers.count ? ("down", .bad) : ("\(down) down", .warn)
        } else if servers.contains(where: \.detail.isEmpty) {
            let time = times.min().map { ", \(times.count > 1 ? "from " : "")\(Self.time($0))" }
            (row.detail, row.tone) = ("up" + (time ?? ""), .good)
        } else {
            row.detail = asked.isEmpty ? "not asked yet" : "no recent response"
        }
        row.received = UInt64(clamping: report.traffic.received?.first { $0.from == kind }?.bytes ?? 0)
        return Box(title: kind + (servers.count > 1 ? "s" : ""), rows: [row])
    }

    private static func time(_ milliseconds: Double) -> String {
        "\(milliseconds.formatted(decimals: milliseconds < 10 ? 1 : 0)) ms"
    }
}
