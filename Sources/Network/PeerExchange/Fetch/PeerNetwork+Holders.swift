package import FetchPlanning
internal import Gossip

extension PeerNetwork {
    /// Returns the members that are known to have the content, and from which this node would accept it.
    package func holders(of request: ContentRequest) async -> [SourceEstimate] {
        let suppliers = suppliers(of: request)
        return await gossip.standings(ofHolders: id(of: request))
            .filter { suppliers?.contains($0.node) ?? true }.map(meter.estimate(of:))
    }
}
