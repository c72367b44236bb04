import FoundationEssentials
import Gossip
import PeerExchange
import Support
import ZoneCopies

/// The result of probing connectivity to and from one peer, for `edgenode doctor`.
package struct ConnectivityReport: Codable, Sendable {
    package var node: String
    /// The peer's display name.
    package var name: String?
    package var address: String
    /// The probe from this node to the peer.
    package var there: PeerProbeResult
    /// The peer's probe to this node. If it is nil, `backFailure` gives the reason.
    package var back: PeerProbeResult?
    package var backFailure: String?
    /// The number of seconds by which the peer's clock is ahead of this node's.
    package var clockAhead: Double?
    /// The measurement that shows that a member of this zone is not on the LAN. Nil for all other peers.
    package var remoteBecause: String?
    /// True if gossip with the peer goes over TCP because UDP is blocked; otherwise nil.
    package var gossipOverTCP: Bool?

    package init(
        node: String, address: String, there: PeerProbeResult, back: PeerProbeResult? = nil,
        backFailure: String? = nil,
        clockAhead: Double? = nil
    ) {
        self.node = node
        self.address = address
        self.there = there
        self.back = back
        self.backFailure = backFailure
        self.clockAhead = clockAhead
    }
}

extension ClusterRuntime {
    private static let trialsAtOnce = 16

    package func tryPeers() async -> [ConnectivityReport] {
        let views = expectedMembers.filter { $0.state != .left }
        return await withTaskGroup(of: ConnectivityReport.self) { group in
            var (lines, rest): ([ConnectivityReport], ArraySlice<MemberView>) = ([], views[...])
            for view in rest.prefix(Self.trialsAtOnce) { group.addTask { await self.tryPeer(view) } }
            rest = rest.dropFirst(Self.trialsAtOnce)
            for await line in group {
                lines.append(line)
                if let view = rest.popFirst() { group.addTask { await self.tryPeer(view) } }
            }
            return lines.sorted { $0.node < $1.node }
        }
    }

    private func tryPeer(_ view: MemberView) async -> ConnectivityReport {
        var line = ConnectivityReport(
            node: "\(view.node)", address: "\(view.endpoint)", there: await connectivityProbes.run(view.node))
        do throws(PeerFailure) {
            let back = try await connectivityProbes.runBack(view.node)
            line.back = back
            line.clockAhead = back.clock.timeIntervalSince(Date())
        } catch {
            line.backFailure = "\(error)"
        }
        // If the peer's datagrams get through, it has just sent some.
        line.name = view.name
        line.there.silence = await connectivityProbes.silence(of: view.node)
        if gossip.members.contains(where: { $0.node == view.node && $0.isTunneled }) {
            line.gossipOverTCP = true
        }
        let neighbor = zoneView.value?.neighbors.first { $0.member.node == view.node }
        if case .remote(let reason)? = neighbor?.locality { line.remoteBecause = reason }
        return line
    }
}
