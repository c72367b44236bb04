import Gossip
import Support
import Synchronization

/// The state that gossip spreads: the inventories, the members that are down, and each zone's leases.
///
/// All nodes see the same state after a delay. Each zone has one owner of leases, which is no node.
final class SimulatedGossip: Sendable {
    private struct State {
        /// For each node, the time from which the others know each item.
        var inventories: [[InventoryID: Double]]
        var leases: [LeaseTable]
    }

    private static let spreadTime = 0.2
    private static let detectionTime = 5.0
    private static let leaseTime = Duration.seconds(5)

    let world: World
    private let state: Mutex<State>

    init(_ world: World) {
        self.world = world
        state = Mutex(
            State(
                inventories: world.scenario.nodes.map { _ in [:] },
                leases: world.scenario.sites.map { _ in LeaseTable() }))
    }

    var now: GossipTime { GossipTime() + .milliseconds(world.time.milliseconds) }

    func isDown(_ node: Int) -> Bool {
        world.scenario.fault(.death, of: node, at: world.time.seconds - Self.detectionTime) != nil
    }

    func announce(_ added: [InventoryID], removing removed: [InventoryID], of node: Int) {
        let now = world.time.seconds
        let delay = world.fault(.lateGossip, of: node)?.amount ?? (now > 0 ? Self.spreadTime : 0)
        state.withLock { state in
            for id in removed { state.inventories[node][id] = nil }
            for id in added where state.inventories[node][id] == nil {
                state.inventories[node][id] = now + delay
            }
        }
    }

    func holders(of id: InventoryID) -> [Int] {
        let times = state.withLock { $0.inventories.map { $0[id] ?? .infinity } }
        return times.indices.filter { times[$0] <= world.time.seconds + 1e-4 && !isDown($0) }
    }

    /// Answers like `OwnerQueries.answer`.
    func answer(_ id: InventoryID, wantsLease: Bool, suspecting: NodeID?, by node: Int) -> OwnerResponse {
        let tag = world.credentials[node].tag
        var holders = holders(of: id)
        return state.withLock { state in
            var table = state.leases[world.scenario.nodes[node].zone]
            defer { state.leases[world.scenario.nodes[node].zone] = table }
            var lease = OwnerResponse.Lease.notAsked
            if wantsLease {
                examine(id, in: &table, suspecting: suspecting)
                let holder = self.node(table.ask(id, by: tag, for: Self.leaseTime, now: now))
                lease = holder == node ? .granted(Self.leaseTime) : .leased(by: world.credentials[holder].id)
            }
            if let last = table.lastHolder(of: id, now: now).map(self.node), !holders.contains(last) {
                holders.insert(last, at: 0)
            }
            let fetchers = table.fetchers(of: id, for: tag, now: now) { !isDown(self.node($0)) }
            return OwnerResponse.make(
                lease, holders: holders.filter { $0 != node }.map { world.credentials[$0].id },
                fetchers: fetchers.map { world.credentials[self.node($0)].id })
        }
    }

    func release(_ id: InventoryID, by node: Int) {
        state.withLock {
            $0.leases[world.scenario.nodes[node].zone].end(id, by: world.credentials[node].tag, now: now)
        }
    }

    /// Ends the lease of a suspected holder that would not answer a ping.
    private func examine(_ id: InventoryID, in table: inout LeaseTable, suspecting: NodeID?) {
        guard let tag = table.holder(of: id, now: now) else { return }
        let holder = node(tag)
        let isSilent = world.isDead(holder) || world.fault(.pause, of: holder) != nil
        let result = table.examine(
            id, isSuspected: suspecting == world.credentials[holder].id, lastHeard: isSilent ? nil : now,
            now: now)
        if result == .ends { table.release(id, by: tag) }
    }

    private func node(_ tag: NodeTag) -> Int { world.credentials.firstIndex { $0.tag == tag } ?? 0 }
}
