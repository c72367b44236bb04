/// Distinguishes a restarted node from two machines that share one key, as happens when a machine is cloned.
///
/// Each boot has its own inventory epoch, and a stopped node sends nothing. An epoch that keeps reappearing
/// after others replaced it therefore belongs to a node that runs concurrently.
struct DuplicateKeyDetector: Sendable {
    /// The maximum number of boots tracked.
    private static let startLimit = 4
    /// How long a duplicate is reported after it was last detected.
    private static let namedFor = Duration.seconds(600)
    private static let alarmPause = Duration.seconds(3600)
    static let remedy =
        "one machine is a clone of the other; on the clone, stop the node, remove node.key, identity.copy, "
        + "cluster/ and tls/ from the data directory, and invite it to its zone as a new node"

    enum Finding {
        case oneMachine
        /// There may be two machines, or a message from before a restart arrived late. The caller should
        /// check whether a node is alive at the other endpoint.
        case unclear(Endpoint)
        /// There are two machines, and an alarm is due.
        case shared(String)
    }

    private struct Start: Sendable {
        let epoch: UInt64
        var endpoint: Endpoint
        /// How often this boot reappeared after another one.
        var returns = 0
    }

    /// The most recently seen boot is last.
    private var starts: [Start] = []
    private var locations: [Endpoint] = []
    private var noticed = GossipTime()
    private var alarmed: GossipTime?

    /// Records a boot that uses the key.
    /// - Returns: how often this boot has reappeared after another one; more than once means that both are
    ///   running.
    mutating func hear(_ record: MemberRecord) -> Int {
        let endpoint = record.endpoints[0]
        if let last = starts.indices.last, starts[last].epoch == record.inventoryEpoch {
            starts[last].endpoint = endpoint
            return 0
        }
        var start = Start(epoch: record.inventoryEpoch, endpoint: endpoint)
        if let location = starts.firstIndex(where: { $0.epoch == start.epoch }) {
            start.returns = starts.remove(at: location).returns + 1
        }
        starts.append(start)
        if starts.count > Self.startLimit { starts.removeFirst() }
        return start.returns
    }

    /// Checks for a duplicate after a node has authenticated over TCP with the key of this record.
    mutating func check(_ record: MemberRecord, now: GossipTime) -> Finding {
        let returns = hear(record)
        guard returns > 0, let other = starts.dropLast().last?.endpoint else { return .oneMachine }
        guard returns > 1 else { return .unclear(other) }
        let locations = [other, record.endpoints[0]].sorted()
        guard share(at: locations, now: now) else { return .oneMachine }
        return .shared(
            locations[0] == locations[1] ? "\(locations[0])" : "\(locations[0]) and \(locations[1])")
    }

    /// Records that two machines use the key.
    /// - Returns: whether an alarm is due.
    mutating func share(at locations: [Endpoint], now: GossipTime) -> Bool {
        (self.locations, noticed) = (locations, now)
        if let alarmed, now - alarmed < Self.alarmPause { return false }
        alarmed = now
        return true
    }

    /// Returns the addresses of the other machines that use this node's key, or of all machines for another
    /// node's key. Empty if there is no duplicate.
    func locations(now: GossipTime) -> [Endpoint] {
        locations.isEmpty || now - noticed > Self.namedFor ? [] : locations
    }
}
