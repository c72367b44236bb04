import FetchPlanning
import Gossip
import PeerExchange
import StatusReport
import Upstream

/// Names and describes this node's sources of content at one moment.
package struct SourceCatalog: Sendable {
    /// The bytes for which sources are ranked if no content is given: a typical layer.
    package static let typicalSize: Int64 = 16 << 20
    /// The name under which the second tier of the store is measured.
    package static let bucketName = "bucket"

    package let meter: SourceMeter
    private let members: [NodeID: MemberView]
    private let zone: Zone?
    private let parents: [Upstream]

    package init(meter: SourceMeter, cluster: ClusterRuntime?, parents: [Upstream]) {
        (self.meter, self.parents, zone) = (meter, parents, cluster?.gossip.credentials.zone)
        members = Dictionary((cluster?.gossip.members ?? []).map { ($0.node, $0) }) { first, _ in first }
    }

    /// Returns a source's name and kind, without measurements.
    package func summary(of source: SourceID) -> SourceSummary {
        switch source {
        case .member(let node):
            let member = members[node]
            var summary = SourceSummary(
                kind: member?.zone == zone ? "neighbor" : "other_zone", name: member?.name ?? node.short)
            (summary.node, summary.zone) = ("\(node)", member?.zone.text)
            return summary
        case .server(let name):
            guard let parent = parents.first(where: { $0.name == name }) else {
                return SourceSummary(kind: name == Self.bucketName ? "bucket" : "upstream", name: name)
            }
            return SourceSummary(kind: "parent", name: parent.base.origin == .cluster ? "cluster" : name)
        }
    }

    /// Ranks sources, and returns them with their current measurements.
    package func order(of sources: [SourceEstimate], for size: Int64) -> [SourceSummary] {
        let ranking = meter.ranking
        let ranked = ranking.rank(sources, for: size)
        // Sources of one kind keep their order, so the last of each kind shows whether one has been passed.
        let last = Dictionary(ranked.enumerated().map { ($1.kind, $0) }) { $1 }
        return ranked.enumerated().map { position, source in
            var summary = summary(of: source.id)
            summary.rtt = source.roundTrip.map { $0 / .milliseconds(1) }
            let measurement = meter.measurement(of: source.id)
            (summary.rate, summary.age) = (measurement?.rate, measurement.map { $0.age / .seconds(1) })
            let passes = last.contains { $0.rawValue < source.kind.rawValue && $1 > position }
            summary.rule = passes ? "outpaces" : rule(of: source, ranking)
            return summary
        }
    }

    private func rule(of source: SourceEstimate, _ ranking: SourceRanking) -> String? {
        if source.isDemoted { return "failed_recently" }
        if source.place != nil { return "zone_order" }
        guard source.kind != .upstream, !ranking.mayPass(source) else { return nil }
        guard SourceRanking().mayPass(source) else { return "fast_enough" }
        return meter.isLinkMetered ? "metered" : "limited"
    }
}
