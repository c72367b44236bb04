import Gossip
import NodeConfig
import PeerExchange
import Problems

extension ClusterRuntime {
    /// Returns why this node lacks peers that it should have, or nil. It sends nothing.
    package func isolation(_ configuration: NodeConfiguration) -> Problem? {
        let members = expectedMembers
        let alive = Set(members.filter { $0.state == .alive }.map(\.node))
        // A rejection is remembered until that address accepts this node, so it counts only without any peer.
        let rejections = gossip.refusedBy.values.filter { $0.hasPrefix(PeerFailure.rejectionPrefix) }
        if alive.isEmpty, let reason = rejections.min() {
            return Problem(
                .memberRejected,
                [
                    "reason": mode.correctingAdvice(in: reason),
                    "advice": mode.readmissionRemedy(after: reason),
                ])
        }
        if case .site = mode, let enrollment = configuration.enrollment {
            let reached = Set(alive.map(\.description) + [enrollment.key])
            let names = enrollment.profile.site.nodes.filter { !reached.contains($0.key) }.map(\.name)
            guard !names.isEmpty else { return nil }
            return Problem(.neighborsUnreachable, ["names": names.sorted().abbreviatedList(limit: 3)])
        }
        guard alive.isEmpty, members.contains(where: { $0.state != .left }) || hasOtherSeeds else {
            return nil
        }
        return Problem(.memberAlone)
    }

    /// Seeds stay expected however long they are gone. A seed list may name the node itself.
    private var hasOtherSeeds: Bool {
        guard pods.value.current.count != 1 else { return false }
        let own = gossip.certifiedRecord.record
        return addresses.known.contains { $0.node != own.node && !own.endpoints.contains($0.endpoint) }
    }
}
