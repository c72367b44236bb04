import Support

/// Everything that a seed decides: the nodes, the links, the content, the readers and the faults.
/// Times are in seconds, and rates in bytes per second.
struct Scenario: Sendable {
    struct Node: Sendable {
        let zone: Int
        /// The rate at which the node sends to its peers.
        var uplink: Double
    }

    /// A zone's link to the upstream and to other zones.
    struct Site: Sendable {
        var rate: Double
        let delay: Double
    }

    struct Server: Sendable {
        var hasValidators = true
        var announcesSize = true
        var acceptsRanges = true
        /// Whether a second source has the same content and the same faults.
        var hasMirror = false
    }

    struct Deltas: Sendable {
        enum End: Sendable {
            case completes
            /// It fails in the middle, and can be resumed.
            case breaksOnce
            /// It yields nothing beyond the middle.
            case becomesUseless
        }

        /// Whether the upstream sends deltas too, as a parent does.
        let isServedByUpstream: Bool
        /// Whether plain bytes may arrive beside a delta.
        let isPaced: Bool
        let isDoubtful: Bool
        let rebuildRate: Double
        let end: End
    }

    struct Reader: Sendable {
        enum Manner: Sendable, Equatable {
            case eager
            /// Stops reading for this long after its first bytes.
            case stalls(Double)
            /// Disconnects this long after its request.
            case leaves(Double)
            /// Waits until the body is stored, without reading it, as for a replica of hosted content.
            case replicates
        }

        let node: Int
        let body: Int
        let start: Double
        var range: Range<Int64>?
        var manner = Manner.eager
    }

    var situation: Situation?
    var nodes: [Node] = []
    var sites: [Site] = []
    var server = Server()
    var deltas: Deltas?
    var bodies: [Body] = []
    var readers: [Reader] = []
    var faults: [Fault] = []
    /// Whether a download without readers continues to the end.
    var finishesUnread = true
    /// Whether there is room for a download that waits for new readers.
    var parksDownloads = true

    mutating func add(
        _ kind: Fault.Kind, of node: Int? = nil, from start: Double = 0, lasting duration: Double = .infinity,
        amount: Double = 0
    ) {
        faults.append(Fault(kind: kind, node: node, period: start..<start + duration, amount: amount))
    }

    func faults(_ kinds: Fault.Kind..., of node: Int? = nil) -> [Fault] {
        faults.filter { kinds.contains($0.kind) && (node == nil || $0.node == node) }
    }

    func has(_ kinds: Fault.Kind..., at node: Int? = nil) -> Bool {
        faults.contains { kinds.contains($0.kind) && (node == nil || $0.node == node) }
    }

    /// Returns a fault that is in effect at `time`.
    func fault(_ kind: Fault.Kind, of node: Int? = nil, at time: Double) -> Fault? {
        faults.first { $0.kind == kind && $0.node == node && $0.period.contains(time) }
    }

    func nodes(in zone: Int) -> [Int] { nodes.indices.filter { nodes[$0].zone == zone } }

    func site(of node: Int) -> Site { sites[nodes[node].zone] }

    /// The time that a message takes from one node to another.
    func delay(from sender: Int, to receiver: Int) -> Double {
        nodes[sender].zone == nodes[receiver].zone ? 0.001 : site(of: sender).delay + site(of: receiver).delay
    }

    var lines: [String] {
        var lines = situation.map { ["situation: \($0)"] } ?? []
        lines += sites.enumerated().map {
            "zone \($0): \(Int($1.rate / 1000)) kB/s, delay \(Int($1.delay * 1000)) ms"
        }
        lines += nodes.enumerated().map { "node \($0): zone \($1.zone), \(Int($1.uplink / 1000)) kB/s" }
        lines.append("\(server); downloads without readers \(finishesUnread ? "continue" : "stop")")
        if let deltas { lines.append("\(deltas)") }
        lines += bodies.map { "\($0)" }
        lines += readers.enumerated().map { number, reader in
            "reader \(number): \(reader.range.map { "\($0)" } ?? "all") of \(bodies[reader.body].name) "
                + "on node \(reader.node) at \(reader.start.formatted(decimals: 3)) s, \(reader.manner)"
        }
        return lines + faults.map { "fault: \($0)" }
    }
}
