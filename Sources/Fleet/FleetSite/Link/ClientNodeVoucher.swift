import FleetModel
import FleetPlan
import Gossip
import PeerExchange
import Support
import Synchronization

/// Keeps the states of the client nodes that this node vouches for, for its uplinks and for the other members.
package final class ClientNodeVoucher: Sendable {
    private struct State {
        var roster = ClientNodeRoster()
        var start: ContinuousClock.Instant?
        /// The list that each uplink has last accepted.
        var accepted: [Uplink: ClientNodeList] = [:]
    }

    /// The query field with which a member asks for the list.
    package static let queryField = "client-nodes"
    private static let memberLimit = 64
    private static let memberTimeout = Duration.seconds(2)

    private let table: Watched<ClientNodeTable>
    private let environment: Watched<FleetEnvironment>
    private let state = Mutex(State())

    init(_ table: Watched<ClientNodeTable>, _ environment: Watched<FleetEnvironment>) {
        self.table = table
        self.environment = environment
    }

    private var clock: FleetClock { environment.value.clock }

    var nodes: [NodeID: ClientNodeState] {
        let clock = clock
        return state.withLock { state in
            let start = state.start ?? clock.now
            state.start = start
            state.roster.update(from: table.value, now: clock.milliseconds, uptime: clock.now - start)
            return state.roster.nodes
        }
    }

    // MARK: uplinks

    func acceptedList(at uplink: Uplink) -> ClientNodeList? { state.withLock { $0.accepted[uplink] } }

    func setAcceptedList(_ list: ClientNodeList?, at uplink: Uplink) {
        state.withLock { $0.accepted[uplink] = list }
    }

    // MARK: members

    /// This node's client nodes, with the name of its site. Nil if it has none.
    package var own: FleetTable.OwnClientNodes? {
        let source = ownSource
        return source.nodes.isEmpty ? nil : .init(site: environment.value.site.name, source: source)
    }

    private var ownSource: SiteClientNodes.Source {
        let current = environment.value
        return SiteClientNodes.Source(
            current.node.key.id, name: current.name, nodes: Array(nodes.values), time: clock.seconds)
    }

    /// The response to another member, which may not be allowed to read the names of private content.
    package var answerToMember: [UInt8] {
        let nodes = nodes.values.map(\.withoutMessages)
        return nodes.isEmpty ? [] : ClientNodeList(nodes).encoded
    }

    /// Returns the client nodes of this node and of the other members, which it asks.
    /// - Parameters:
    ///   - includesOtherZones: whether to ask across the WAN too.
    ///   - active: this node's active revision of each rollout.
    func clientNodesOfCluster(includesOtherZones: Bool, active: [String: Int]) async -> MachineList {
        let current = environment.value
        let zone = current.node.cluster?.gossip.credentials.zone
        let near = current.members.filter { $0.zone == zone }
        let members = near + current.members.filter { includesOtherZones && $0.zone != zone }
        let asked = members.filter { $0.state == .alive }.prefix(Self.memberLimit)
        var sources = [ownSource]
        await withTaskGroup(of: SiteClientNodes.Source?.self) { group in
            for member in asked { group.addTask { await self.ask(member) } }
            for await case let source? in group { sources.append(source) }
        }
        var list = MachineList(SiteClientNodes(sources, isSiteOnline: true), active: active)
        let answered = Set(sources.map(\.member))
        let silent = members.filter { $0.state != .left && !answered.contains($0.node) }
        list.incomplete = silent.isEmpty ? nil : silent.map(Self.name).sorted()
        return list
    }

    /// Returns nil if the member does not answer.
    private func ask(_ member: MemberView) async -> SiteClientNodes.Source? {
        // Without the random value, the tunnel could answer with the response to an earlier request.
        let request = TunneledRequest(
            "\(Uplink.path)?\(Self.queryField)=\(UInt64.random(in: 0...UInt64.max))")
        guard let network = environment.value.node.cluster?.network,
            let reply = try? await network.tunnel(request, at: member.node, until: .now + Self.memberTimeout),
            reply.status < 500
        else { return nil }
        var nodes: [ClientNodeState] = []
        // Earlier releases have no client nodes, and refuse the request.
        if reply.status == 200, !reply.body.isEmpty {
            guard let list = try? ClientNodeList(parsing: reply.body) else { return nil }
            nodes = list.nodes
        }
        return SiteClientNodes.Source(
            member.node, name: Self.name(of: member), nodes: nodes, time: clock.seconds)
    }

    private static func name(of member: MemberView) -> String { member.name ?? "\(member.node)" }
}
