/// The saved members of this node's zone whose inventories a search waits for just after a start. Without them, the
/// node would download content again that its zone has, or fail the request during an outage.
struct AwaitedNeighbors: Sendable {
    /// A wait can begin for this long after the start.
    private static let startup = Duration.seconds(10)
    /// The length of the only wait, which all searches share.
    private static let timeout = Duration.seconds(2)

    private let nodes: [NodeID]
    /// Their addresses at which no exchange has ended yet.
    private var untried: Set<Endpoint>
    private var pinged: Set<NodeID> = []
    private var startupEnd = GossipTime()
    /// Nil until a search has begun the wait.
    private var deadline: GossipTime?

    /// - Parameter cluster: the view before any input, in which the saved members count as dead.
    init(_ cluster: ClusterView) {
        let saved: [Int] = cluster.known.filter { cluster.isNear($0) && cluster[$0].status == .dead }
        nodes = saved.map { cluster[$0].node }
        untried = Set(saved.map { cluster[$0].endpoint })
    }

    mutating func noteStart(now: GossipTime) { startupEnd = now + Self.startup }

    mutating func noteExchange(at endpoint: Endpoint) { untried.remove(endpoint) }

    /// Returns the neighbors to ping, or nil if there is nothing to wait for. The response to a ping starts the
    /// transfer of an inventory, for which the failure detector would need up to a second per neighbor.
    mutating func poll(_ cluster: ClusterView, now: GossipTime) -> [NodeID]? {
        guard now < (deadline ?? startupEnd) else { return nil }
        var isWaiting = false
        var due: [NodeID] = []
        for node in nodes {
            guard let position = cluster.position(of: node) else { continue }
            let member = cluster[position]
            if member.isReached {
                guard !member.inventory.isCurrent else { continue }
                isWaiting = true
                if pinged.insert(node).inserted { due.append(node) }
            } else if member.status == .dead, untried.contains(member.endpoint) {
                isWaiting = true
            }
        }
        guard isWaiting else { return nil }
        if deadline == nil { deadline = now + Self.timeout }
        return due
    }
}
