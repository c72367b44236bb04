package import FetchPlanning
internal import Gossip

extension PeerNetwork {
    /// Returns the members that are known to have the content, and from which this node would accept it.
    package func holders(of request: ContentRequest) async -> [SourceEstimate] {
        await gossip.waitForNeighbors()
        let suppliers = suppliers(of: request)
        return await gossip.standings(ofHolders: id(of: request))
            .filter { suppliers?.contains($0.node) ?? true }.map(meter.estimate(of:))
    }

    /// Returns further neighbors that have the content, to relieve or replace those of a running transfer. They are
    /// chosen at random, so that the nodes of a crowd choose different ones.
    func recruits(for request: ContentRequest, beyond known: [NodeID]) async -> [SourceEstimate] {
        guard known.count < 16 else { return [] }
        let others = await holders(of: request).filter {
            $0.kind == .neighbor && !$0.isDemoted && !($0.id.node.map(known.contains) ?? true)
        }
        return Array(others.shuffled().prefix(2))
    }
}
