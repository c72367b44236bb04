import FleetModel
import FleetPlan
import Gossip
import Support

/// Decides when a node reports through a neighbor, which passes the reports on without recording them.
final class NeighborRelay: Sendable {
    private let environment: Watched<FleetEnvironment>
    /// The uplinks that have not answered a report in time.
    private let overdue = Watched<Set<Uplink>>([])

    init(_ environment: Watched<FleetEnvironment>) { self.environment = environment }

    private var link: LinkChannel { environment.value.node.linkChannel }

    /// This node's own uplinks, with those that stand in for a sealed route.
    private var uplinks: [Uplink] {
        let status = link.status.value
        let configured = Uplink.all(in: environment.value)
        guard configured.contains(where: \.isSealed), !status.uplinks.isEmpty else { return configured }
        return status.uplinks.filter { !$0.isNeighbor && status.contacts[$0] != .unsupported }
    }

    /// This node's own uplinks that have accepted its last report, the overdue ones last.
    var workingUplinks: [Uplink] {
        let (contacts, overdue) = (link.status.value.contacts, overdue.value)
        let accepted = uplinks.filter { contacts[$0] == .accepted }
        return accepted.filter { !overdue.contains($0) } + accepted.filter(overdue.contains)
    }

    /// See `NeighborState.isConnected`.
    var isConnected: Bool? {
        if let best = workingUplinks.first { return overdue.value.contains(best) ? nil : true }
        let contacts = link.status.value.contacts
        return uplinks.allSatisfy { contacts[$0]?.outage != nil } ? false : nil
    }

    /// Returns the neighbor through which this node has to report, if any.
    func uplink(among snapshot: NeighborExchange.Snapshot) -> Uplink? {
        // The neighbor in use stays while one of its reports is merely slow.
        let inUse = snapshot.neighbors.first { member, state in
            state.isConnected != false && link.status.value.contacts[.neighbor(member.node)] == .accepted
        }
        let connected = snapshot.neighbors.first { $0.state.isConnected == true }
        guard let neighbor = inUse ?? connected else { return nil }
        let current = environment.value
        guard current.settings.reports, current.hasHeadOffice else { return nil }
        let (contacts, overdue) = (link.status.value.contacts, overdue.value)
        let isCutOff = uplinks.allSatisfy { contacts[$0]?.outage != nil || overdue.contains($0) }
        return isCutOff ? .neighbor(neighbor.member.node) : nil
    }

    /// Runs the request of a report. If a dead link makes it wait for its timeout, a neighbor stands in before the head
    /// office shows this node as offline.
    func watching<Value: Sendable>(_ uplink: Uplink, _ request: () async throws -> Value) async throws
        -> Value
    {
        guard environment.value.node.cluster != nil, !uplink.isNeighbor else { return try await request() }
        overdue.update { _ = $0.remove(uplink) }
        let timer = Task { await markOverdue(uplink) }
        defer { timer.cancel() }
        // After a failure, the mark stays until the link's status shows the outage.
        let value = try await request()
        timer.cancel()
        await timer.value
        overdue.update { _ = $0.remove(uplink) }
        return value
    }

    private func markOverdue(_ uplink: Uplink) async {
        let current = environment.value
        let timeout = min(max(current.settings.interval, .seconds(2)), .seconds(5))
        guard (try? await overdue.wait(within: timeout, clock: current.clock.monotonic) { _ in false }) != nil
        else { return }
        overdue.update { _ = $0.insert(uplink) }
        link.wake()
    }
}
