package import Gossip

/// Identifies a place from which content can be fetched.
package enum SourceID: Hashable, Sendable {
    case member(NodeID)
    /// A bucket, a parent or an upstream, by its name in logs.
    case server(String)

    package var node: NodeID? {
        if case .member(let node) = self { node } else { nil }
    }
}

/// What is known about how soon a source would deliver.
package struct SourceEstimate: Hashable, Sendable {
    /// The kinds of sources, in the order in which they are preferred at a similar speed.
    package enum Kind: Int, CaseIterable, Sendable {
        case neighbor
        case otherZone
        case bucket
        /// The upstream, or the parent that takes its place.
        case upstream
    }

    package var id: SourceID
    package var kind: Kind
    /// The round trip to a member, or the time until a server begins its response; nil if it is unknown.
    package var roundTrip: Duration?
    /// Bytes per second; nil if there is no recent measurement.
    package var rate: Double?
    /// The position that `cluster.zone_order` gives the member's zone. Such a member is never passed over.
    package var place: Int?
    /// Whether the member has failed recently or is suspected to be down.
    package var isDemoted: Bool
    /// Whether the member has recently filled a link that it shares with farther zones, so that those add nothing.
    package var fillsLink = false

    package init(
        _ id: SourceID, _ kind: Kind, roundTrip: Duration? = nil, rate: Double? = nil, place: Int? = nil,
        isDemoted: Bool = false
    ) {
        (self.id, self.kind, self.roundTrip, self.rate) = (id, kind, roundTrip, rate)
        (self.place, self.isDemoted) = (place, isDemoted)
    }

    /// Returns the seconds until `count` bytes would have arrived, or nil if the source is not measured.
    package func seconds(for count: Int64) -> Double? { rate.map { seconds(for: count, at: $0) } }

    /// Returns the seconds by which sources are ordered. An unmeasured source counts as mediocre, so it is tried
    /// before one that is known to be slow, and after one that is known to be fast.
    package func presumedSeconds(for count: Int64) -> Double { seconds(for: count, at: presumedRate) }

    var presumedRate: Double { max(1, rate ?? (kind == .neighbor ? 12_500_000 : 1_250_000)) }

    /// Returns the seconds that the source needs at least. Without a rate, only TCP's slow start bounds them.
    func leastSeconds(for count: Int64) -> Double {
        if let seconds = seconds(for: count) { return seconds }
        let doublings = Int64.bitWidth - max(0, count >> 16).leadingZeroBitCount
        return delay + Double(doublings) * ((roundTrip ?? .zero) / .seconds(1))
    }

    private func seconds(for count: Int64, at rate: Double) -> Double { delay + Double(count) / max(rate, 1) }

    /// A member is asked for the piece list before the first piece.
    private var delay: Double { (roundTrip ?? .zero) / .seconds(1) * (id.node == nil ? 1 : 2) }
}
